// The history: recipients with their outcomes, the newest first. Only `follow=on` polls.

import { Refusal, may, session } from "../core/api.js";
import { fill, h, update } from "../core/dom.js";
import { counted, sentence, time } from "../core/format.js";
import { button, card, empty, field, form, link, notice, stateBadge, table } from "../core/parts.js";
import { go, url } from "../core/view.js";
import { exportButton } from "./export.js";
import {
  SELECTOR, accountColumn, commonFields, gapNotice, including, mailColumn, pick, rareFields, top, words,
} from "./shared.js";

/** @typedef {import("./shared.js").Filter} Filter */

const maySearchSubjects = () => may(session.caller.test ? "read_content" : "read_kept");

/** The pause of a search that follows is this many times as long as the search, within these ends. */
const FOLLOW = { factor: 30, minMs: 3000, maxMs: 60000 };
const FILTERS = ["subject", "meta", ...SELECTOR, "outcome", "since", "until"];
/** @type {[string, string][]} */
const OUTCOMES = [["", "Any"], ["failed,bounced,suppressed,dropped,refused,waiting", "Not arrived"],
  ["delivered", "Delivered"], ["waiting", "Waiting"], ["returned,bounced,expired", "Failed"],
  ["hard_bounce", "Hard bounce"], ["late_bounce", "Late bounce"], ["complained", "Complained"],
  ["unsubscribed", "Unsubscribed"], ["suppressed", "Suppressed"], ["dropped", "Dropped"],
  ["refused", "Refused"]];
/** @type {[string, string][]} */
const PERIODS = [["", "Any time"], ["1h", "Last hour"], ["1d", "Last day"], ["7d", "Last 7 days"],
  ["between", "Between…"]];

/**
 * The search from which a row was last opened, for the way back. The browser's entry has its mark.
 * @type {{mark: number, caller: object, found: any, scroll: number} | undefined}
 */
let left;

/** @param {any[]} rows */
const columns = rows => [
  { title: "To", cell: (/** @type {any} */ { event }) => event.to ?? (event.event === "refused" ? "(none named)" : event.id) },
  { title: "Outcome", kind: "tight",
    cell: (/** @type {any} */ row) => stateBadge(row.waiting?.state ?? row.event.event, row.waiting?.cause) },
  { title: "Time", kind: "tight", cell: (/** @type {any} */ { event }) => time(event.time) },
  ...accountColumn(rows, row => row.event),
  mailColumn(rows, row => row.event),
  { title: "Reply or reason", kind: "text", cell: (/** @type {any} */ { event, waiting }) => {
    const text = waiting?.state === "held" && event.reason || words(event) || waiting?.last_reply;
    return text && h(event.event === "delivered" ? "span.clipped.quiet" : "span.clipped", text);
  } }];

/**
 * For an input of the type datetime-local.
 * @param {string | undefined} when
 */
function local(when) {
  const date = new Date(/^\d{4}-/.test(when ?? "") ? String(when) : NaN);
  if (Number.isNaN(+date)) return "";
  return new Date(+date - date.getTimezoneOffset() * 60000).toISOString().slice(0, 16);
}

/** @param {Filter} filter */
function searchForm(filter) {
  const period = local(filter.since) || local(filter.until) ? "between" : filter.since ?? "";
  const ends = [field("After", "since", { type: "datetime-local", value: local(filter.since) }),
    field("Before", "until", { type: "datetime-local", value: local(filter.until) })];
  /** @param {string} chosen */
  const reveal = chosen => ends.forEach(end => end.hidden = chosen !== "between");
  reveal(period);
  const isOpen = FILTERS.some(name => filter[name]) || !matchMedia("(max-width: 700px)").matches;
  const made = form(({ period: chosen, since, until, ...rest }) => {
    /**
     * A URL has UTC, so that it means the same to everybody.
     * @param {string} when
     * @param {string} old stays if the field is unchanged, which has no seconds and no zone
     */
    const utc = (when, old) => when && (when === local(old) ? old : new Date(when).toISOString());
    go(url(["messages"], chosen === "between"
      ? { ...rest, since: utc(since, filter.since), until: utc(until, filter.until) }
      : { ...rest, since: chosen }));
  }, { role: "search", "aria-label": "History" },
  field(`Address, @domain, id, or words of ${maySearchSubjects() ? "subject, " : ""}tags and meta`, "q",
    { type: "search", value: filter.q, wide: true, placeholder: "dana@example.org invoice" }),
  h("button.main", "Search"),
  h("details.filters", { open: isOpen }, h("summary", "Filters"), h("div.fields",
    maySearchSubjects() && field("Subject", "subject", { value: filter.subject }), commonFields(filter),
    field("Meta", "meta", { value: filter.meta, placeholder: "name=value" }),
    field("Outcome", "outcome", { value: filter.outcome, options: including(OUTCOMES, filter.outcome) }),
    field("Time", "period", { value: period, options: including(PERIODS, period),
      onchange: (/** @type {any} */ { target }) => reveal(target.value) }), ends, rareFields(filter))));
  return made;
}

/**
 * What an empty answer means.
 * @param {Filter} filter @param {{oldest: string | null, subjects: boolean}} found
 */
function nothing(filter, { oldest, subjects }) {
  if (!Object.keys(filter).length) return empty("No mail has been sent yet.");
  return h("div.empty.stack", h("b", "No mail matches."),
    !subjects && Boolean(filter.subject || /(^| )[^@ ]+( |$)/.test(filter.q ?? "")) && h("p",
      !maySearchSubjects() ? "Your role cannot search subjects."
        : session.caller.account ? "Subjects are not recorded for this account."
          : ["Subjects are recorded only with the setting ", h("code", "history.subjects"), "."]),
    h("p", oldest && ["The history begins at ", time(oldest), ". "],
      "Mail that was refused before its client had authenticated is not in the history",
      may("read_cluster") ? ": look in the log of the node that refused it." : "."),
    filter.q && Object.keys(filter).length > 1
      && h("p", link(url(["messages"], { q: filter.q }), "Search without the filters")));
}

/** @param {import("../core/view.js").View} view */
export async function showSearch(view) {
  const filter = pick({ ...view.query, q: view.query.q?.replace(/^mailto:/i, "") }, ["q", ...FILTERS]);
  const [notes, list] = [h("div.stack"), h("div", empty("Searching…"))];
  const status = h("p.quiet", { role: "status", id: "searched", tabindex: -1 });
  const more = button("Search further back", page);
  more.hidden = true;
  const follows = view.query.follow === "on";
  const actions = [exportButton(view, "history.csv", "/v1/search", { ...filter, limit: 200 }),
    !filter.until && button(follows ? "Stop following" : "Follow",
      () => go(view.urlWith({ follow: follows ? null : "on" })), "small")];
  fill(view.root, top("History", filter), card("", searchForm(filter)), notes,
    card({ id: "found", title: "Recipients", actions,
      hint: follows ? "New mail appears automatically" : "Newest first" }, list, h("div.row.foot", status, more)));
  /** @type {any[]} */
  const rows = [];
  /** @type {string | undefined} */
  let after;
  /** @type {object | undefined} */
  let last;
  list.addEventListener("click", () => {
    if (!last) return;
    left = { mark: Date.now(), caller: session.caller, found: { ...last, rows }, scroll: scrollY };
    history.replaceState(left.mark, "");
  }, { capture: true });

  async function page() {
    draw(await view.get("/v1/search", { ...filter, after: follows ? null : after }));
  }

  /** @param {any} found */
  function draw(found) {
    last = found;
    if (follows) rows.length = 0;
    rows.push(...found.rows);
    after = found.next ?? undefined;
    const isGuess = found.by_start && /^[^@ ]+@[^* ]+$/.test(filter.q);
    fill(notes, gapNotice(found.gaps), isGuess && Boolean(rows.length || after) && notice("info",
      "No mail matches the whole address ", h("b", filter.q), ". This is a search for addresses that begin with this "
        + "text."));
    update(list, rows.length
      ? table(columns(rows), rows, { href: ({ event }) =>
        url(["messages", event.id], { recipient: event.recipients === 1 ? null : event.recipient }) })
      : after ? empty("No matches so far.") : nothing(filter, found));
    if (follows) return;
    fill(status, rows.length > 0 && `${counted(rows.length, "result")}. `,
      after ? found.reached && ["Searched back to ", time(found.reached), "."]
        : rows.length > 0 && "There are no older messages.");
    if (!after && document.activeElement === more) status.focus();
    more.hidden = !after;
  }

  if (follows) return follow(view, page);
  if (left && left.mark === history.state && left.caller === session.caller) {
    history.replaceState(null, "");
    draw(left.found);
    return scrollTo(0, left.scroll);
  }
  try {
    await page();
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    fill(list, notice("bad", sentence(error.message)));
  }
}

/** @param {import("../core/view.js").View} view @param {() => Promise<void>} search */
function follow(view, search) {
  let tookMs = 0;
  return view.every(() => Math.min(FOLLOW.maxMs, Math.max(FOLLOW.minMs, tookMs * FOLLOW.factor)), async () => {
    const start = performance.now();
    await search();
    tookMs = performance.now() - start;
  });
}
