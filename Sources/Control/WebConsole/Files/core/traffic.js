// Charts from the statistics, with a range that is part of the URL.

import { may } from "./api.js";
import { Chart } from "./chart.js";
import { h, update } from "./dom.js";
import { timeText } from "./format.js";
import { card, choice } from "./parts.js";

/** @typedef {import("./view.js").View} View */
/** @typedef {import("./api.js").Query} Query */
/** @typedef {import("./chart.js").Mark} Mark */
/** @typedef {{times: number[], step: number, rows: any[], total: any, marks: Mark[],
 *   range: {since: string, until?: string}}} Traffic */

const [MINUTE, HOUR, DAY] = [60000, 3600000, 86400000];
/** @type {Record<string, number>} */
const STEPS = { minute: MINUTE, hour: HOUR, day: DAY };
/** @type {Record<string, {since: string, step: string}>} */
const RANGES = {
  hour: { since: "1h", step: "minute" },
  day: { since: "24h", step: "hour" },
  month: { since: "30d", step: "day" },
};
/** @type {Record<string, [string, string]>} */
const MARKS = {
  election: ["E", "info"], node_down: ["N", "bad"], pause: ["P", "warn"],
  settings: ["S", "other"], reload: ["S", "other"],
};
/** @type {[string, string][]} */
const DIRECTIONS = [["", "All mail"], ["false", "Own mail"], ["true", "Incoming mail"]];
const PERIODS_MIN = 5;
const PAUSE_MS = { minutes: 15000, longer: 60000 };

/**
 * The range that the URL names: `range=day`, or `since` and `until`.
 * @param {View} view
 * @param {string} usual
 */
function rangeOf({ query }, usual) {
  const [since, until] = [Date.parse(query.since), Date.parse(query.until)];
  if (!(since < until)) {
    const name = Object.keys(RANGES).find(one => one === query.range) ?? usual;
    return { name, ...RANGES[name], until: undefined };
  }
  // The finest periods that are still kept, if they are not too many.
  const [age, length] = [Date.now() - since, until - since];
  const step = age < 47 * HOUR && length <= 6 * HOUR ? "minute"
    : age < 34 * DAY && length <= 14 * DAY ? "hour" : "day";
  return { name: "dragged", step, since: query.since, until: query.until };
}

/** @param {any} annotation @returns {Mark} */
export function markOf({ kind, time, until, ongoing, sentence }) {
  const [letter, tone] = MARKS[kind] ?? ["·", "plain"];
  return { time: Date.parse(time), until: ongoing ? Infinity : Date.parse(until) || undefined,
    letter, tone, text: sentence };
}

/**
 * A card with the chart of outcomes and the choice of its range. It polls while the view lasts.
 * @param {View} view
 * @param {object} [options]
 * @param {string} [options.title]
 * @param {Node} [options.above] stands above the chart
 * @param {Query} [options.filter] for `/v1/stats`: `{account}`, or `{by: "site", name}`
 * @param {string} [options.range] unless the URL has one: `hour`, `day` or `month`
 * @param {(annotation: any) => boolean} [options.marks] which annotations to show; by default all
 * @param {(traffic: Traffic, annotations: any[] | null) => unknown} [options.onData] for further charts
 *   and figures of the same range. A row is undefined for a period without events. The annotations
 *   are null if they are not known.
 */
export function trafficCard(view, options = {}) {
  const { title = "Mail", filter = {}, range: usual = "hour", marks = () => true, onData } = options;
  const [chooser, direction, hint] = [h("div"), h("div"), h("span")];
  /** @param {Query} query */
  const choose = query => {
    view.remember({ range: null, since: null, until: null, ...query });
    view.refresh();
  };
  const chart = new Chart({ label: title, bars: true, onRange: (since, until) =>
    choose({ since: new Date(since).toISOString(), until: new Date(until).toISOString() }) });
  const pause = () => rangeOf(view, usual).name === "hour" ? PAUSE_MS.minutes : PAUSE_MS.longer;
  let drawn = "";
  view.every(pause, async () => {
    const { name, step, since, until } = rangeOf(view, usual);
    update(chooser, choice("Range", [["hour", "Hour"], ["day", "Day"], ["month", "Month"]], name,
      range => choose({ range })));
    update(hint, `Recipients ${options.above ? "in all, and " : ""}per ${step}`,
      until && `, from ${timeText(since)} to ${timeText(until)}`);
    const incoming = filter.account ? undefined : ["true", "false"].find(one => one === view.query.incoming);
    const [stats, noted] = await Promise.all([
      view.get("/v1/stats", { ...filter, incoming, step, since, until }).catch(refusal => {
        if (drawn !== since + until) chart.set({ times: [], step: MINUTE, series: [], empty: "No statistics" });
        throw refusal;
      }),
      // The chart is of use without its marks.
      may("read_cluster") && view.get("/v1/annotations", { since, until }).catch(() => null)]);
    drawn = since + until;
    // A relay that only sends has no use for this choice.
    update(direction, Boolean(incoming || stats.incoming) && choice("Mail", DIRECTIONS, incoming ?? "", chosen => {
      view.remember({ incoming: chosen || null });
      view.refresh();
    }));
    const annotations = (noted?.annotations ?? []).filter(marks);
    const traffic = { ...periods(stats, name === "hour" ? annotations : null), total: stats.total, marks: annotations.map(markOf),
      range: { since, until } };
    chart.set({ ...traffic, series: outcomes(traffic.rows, !filter.by), empty: "No mail in this period" });
    onData?.(traffic, noted ? annotations : null);
  });
  return card({ id: "traffic", title, hint, actions: [direction, chooser] }, options.above, chart.element);
}

/**
 * Every period of an answer, also those that it leaves out. In the usual range of an hour, the
 * axis begins at the first mail or mark, so that the chart of a new relay is not mostly empty.
 * @param {any} stats
 * @param {any[] | null} marks
 */
function periods(stats, marks) {
  const [step, since] = [STEPS[stats.step], Date.parse(stats.since)];
  const used = stats.rows.filter((/** @type {any} */ row) => Object.values(row).some(value => Number(value) > 0));
  const first = marks && used.length ? Math.min(Date.parse(stats.until) - PERIODS_MIN * step,
    ...[...used, ...marks].map(({ time }) => Date.parse(time))) : since;
  const start = since + Math.max(0, Math.floor((first - since) / step)) * step;
  const length = Math.ceil((Date.parse(stats.until) - start) / step);
  const times = Array.from({ length }, (_, at) => start + at * step);
  const rows = new Map(stats.rows.map((/** @type {any} */ row) => [Date.parse(row.time), row]));
  return { times, step, rows: times.map(time => rows.get(time)) };
}

/** @param {any[]} rows @param {boolean} hasAccepted a site accepts nothing */
function outcomes(rows, hasAccepted) {
  /** @param {...string} names */
  const sums = (...names) => rows.map(row => names.reduce((sum, name) => sum + (row?.[name] ?? 0), 0));
  return [
    { name: "delivered", tone: "good", values: sums("delivered") },
    { name: "deferred", tone: "warn", values: sums("deferred") },
    { name: "failed", tone: "bad", values: sums("returned", "bounced", "expired") },
    ...hasAccepted ? [{ name: "accepted", tone: "info", line: true, values: sums("accepted") }] : [],
  ];
}
