// One site: why its mail waits, each of our addresses there, its replies, and the warm-up.

import { may, post } from "../core/api.js";
import { Chart } from "../core/chart.js";
import { dialog } from "../core/dialog.js";
import { fill, h, update } from "../core/dom.js";
import { ago, count, counted, sentence, operand, stateWord, time, withLocalTime, stateTitle } from "../core/format.js";
import { button, card, heading, link, meter, notice, remedyText, stateBadge, table, tiles, toast } from "../core/parts.js";
import { trafficCard } from "../core/traffic.js";
import { url } from "../core/view.js";

/** @typedef {import("../core/view.js").View} View */
/** @typedef {import("../core/format.js").Tone} Tone */

/** `why` reads a sample of the queue, so it is asked seldom; but a probe's result comes at once. */
const PAUSE_MS = { usual: 15000, afterResume: 2000 };
const RESUME_WATCH_MS = 20000;
const SHOWN = { reasons: 6, replies: 12, addresses: 20 };
/** @type {[Tone, string][]} */
const REASONS = [
  ["good", "flowing idle"],
  ["info", "rate connections account_rate domain_rate warm_up no_result takeover deferred held rule moved limited"],
  ["bad", "source_blocked site_alert dkim_record_lost suspended no_quorum no_delivery pool_missing pool_paused"],
];
const ENDED_BY_RESUME = ["source_blocked", "site_alert", "paused"];

/** @param {string[]} nodes */
export const silence = nodes => `No answer from ${nodes.join(", ")}: rates and connections there are missing.`;

/** @param {{used: number, allowed: number | null}} limit */
export function limitMeter({ used, allowed }) {
  if (!allowed) return h("span", count(used), h("span.quiet", " (no limit)"));
  return meter(used / allowed, [count(used), h("span.quiet", ` of ${count(allowed)}`)],
    used >= 0.7 * allowed ? "warn" : "info");
}

/** @param {View} view @param {string} name a site, a domain, an address or a next host */
export async function showSite(view, name) {
  const [top, reasons, waiting, sources, replies, traffic] = Array.from({ length: 6 }, () => h("div"));
  const warmUp = warmUpCard();
  /** @type {[string, string][]} */
  const above = [["Providers", url(["providers"])]];
  let resumedAt = 0;
  const pause = () => Date.now() - resumedAt < RESUME_WATCH_MS ? PAUSE_MS.afterResume : PAUSE_MS.usual;
  update(top, heading(name, { above }));
  await view.every(pause, async () => {
    const [why, { sites }] = await Promise.all([view.get("/v1/why", { domain: name }), view.get("/v1/sites")]);
    const listed = sites.find((/** @type {any} */ site) => site.site === why.site);
    const title = listed?.title ?? why.site;
    const canResume = may("operate_cluster")
      && why.reasons.some((/** @type {any} */ reason) => ENDED_BY_RESUME.includes(reason.label));
    update(top, heading(title, { above, beside: listed && stateBadge(listed.state),
      below: why.domain && why.domain !== title && `The provider of ${why.domain}, found by ${why.found}.`,
      actions: canResume && button("Resume…", async () => {
        if (!await resume(name, title)) return;
        resumedAt = Date.now();
        await view.refresh();
      }, "main") }));
    update(reasons, reasonList(why));
    update(waiting, waitingCard(why, listed));
    update(sources, sourceCard(view, why));
    update(replies, replyCard(why));
    warmUp.set(why.sources);
    if (traffic.hasChildNodes()) return;
    fill(traffic, trafficCard(view, { filter: { by: "site", name: why.site },
      marks: ({ kind, subject }) => kind !== "pause" || subject === why.site }));
  });
  fill(view.root, top, reasons, waiting, sources, replies, warmUp.element, traffic);
}

/** @param {string} name @param {string} title */
async function resume(name, title) {
  const done = await dialog({
    title: `Resume ${title}?`, verb: "Resume", command: `posthouse provider resume ${operand(name)}`,
    body: h("p", "Do this once the cause is fixed, such as after a delisting. Each paused address sends ",
      "one message first, and a new refusal pauses it again. Deferred mail keeps its retry time."),
    act: () => post("/v1/sites/resume", { site: name }),
  });
  if (done) toast(done.resumed ? `${title} is resumed.` : `${title} was not paused any more.`);
  return done;
}

/** @param {any} why */
function reasonList({ reasons }) {
  /** @param {any} reason */
  const item = ({ label, sentence: text, remedy }) =>
    notice(REASONS.find(([, labels]) => labels.split(" ").includes(label))?.[0] ?? "warn",
      h("p", h("b", sentence(withLocalTime(text)))),
      remedy !== "nothing" && h("p", h("b", "Next: "), remedyText(remedy)));
  const rest = reasons.slice(SHOWN.reasons);
  return h("section.site-reasons", { id: "why", "aria-label": "Why" }, reasons.slice(0, SHOWN.reasons).map(item),
    rest.length > 0 && h("details", h("summary", counted(rest.length, "more reason")),
      h("div.site-reasons", rest.map(item))));
}

/** @param {any} why @param {any} listed */
function waitingCard(why, listed) {
  // The queue is searched by domain or by next host; a provider has many domains.
  const domain = why.domain ?? (why.site.includes(":") && listed?.title);
  const isPart = why.domain && JSON.stringify(why.queue) !== JSON.stringify(why.site_queue);
  return card({ id: "waiting", title: "Waiting", hint: isPart ? `Deliveries for ${why.domain}` : "Deliveries",
    actions: domain && link(url(["messages", "queue"], { domain }), "See them in the queue") },
  tiles([
    ...["due", "leased", "deferred", "held"].map(state => ({
      title: state === "leased" ? "On nodes" : stateTitle(state), value: count(why.queue[state]),
      hint: isPart && `${count(why.site_queue[state])} at the provider` })),
    ...(why.causes ?? []).map((/** @type {any} */ { cause, deliveries, last_attempt: last }) => ({
      title: `Cause: ${cause.replaceAll("_", " ")}`, value: count(deliveries),
      hint: last && ["last attempt ", ago(last)] })),
    why.next_attempt && { title: "Next retry", value: ago(why.next_attempt) },
    why.suspended_until && { title: "Next try", value: ago(why.suspended_until) }]));
}

/** @param {any} source */
const addressOf = source => source.source ?? "default address";

/** @param {View} view @param {any} why */
function sourceCard(view, why) {
  const warmUp = { title: "Warm-up today",
    cell: (/** @type {any} */ source) => source.warm_up && limitMeter(source.warm_up) };
  /** @type {any[]} */
  const shown = view.query.addresses === "all" ? why.sources : why.sources.slice(0, SHOWN.addresses);
  /** @param {any} source @param {any} limit */
  const unlessStopped = (source, limit) => source.until ? h("p.quiet", "none") : limitMeter(limit);
  /** @param {any} source */
  const state = source => h("div.sites-state", stateBadge(source.state),
    source.until && h("small.quiet", "until ", time(source.until)));
  return card({ id: "addresses", title: "Source addresses", hint: "Each address has its own limits at this provider, "
    + "shared by all nodes",
    actions: shown.length < why.sources.length
      && link(view.urlWith({ addresses: "all" }), `Show all ${why.sources.length}`) },
  why.silent_nodes.length > 0 && notice("warn", silence(why.silent_nodes)),
  table([
    { title: "Address", cell: source => [h("b", addressOf(source)),
      source.pool && h("small.quiet.sites-below", `pool ${source.pool}`)] },
    { title: "State", cell: state },
    { title: "Hourly rate", cell: source => unlessStopped(source, source.messages_per_hour) },
    { title: "Connections", cell: source => [unlessStopped(source, source.connections), h("small.quiet",
      source.nodes.map((/** @type {any} */ node) => `${node.name}: ${node.connections}`).join(", "))] },
    ...shown.some(source => source.warm_up) ? [warmUp] : [],
  ], shown),
  why.sender_domains.length > 0 && table([
    { title: "Refused sender domain", cell: source => h("b", source.source) },
    { title: "State", cell: source => source.until ? state(source) : stateBadge("alert") },
  ], why.sender_domains));
}

/** @param {any} why */
function replyCard(why) {
  const heard = [...why.sources, ...why.sender_domains]
    .flatMap(source => source.replies.map((/** @type {any} */ reply) => ({ ...reply, to: addressOf(source) })))
    .sort((a, b) => b.at.localeCompare(a.at)).slice(0, SHOWN.replies);
  const rows = [...why.suspension ? [{ reply: why.suspension, to: "connecting" }] : [], ...heard,
    ...why.deferrals.map((/** @type {any} */ one) => ({ ...one, to: counted(one.count, "deferred delivery", "deferred deliveries") }))];
  return card({ id: "replies", title: "Last replies", hint: "Replies that Posthouse reacted to, and the most common "
    + "deferrals" },
    table([
      { title: "Reply", kind: "text", cell: row => h("span.mono", row.reply) },
      { title: "Classified as", cell: row => row.class && stateWord(row.class) },
      { title: "For", kind: "tight", cell: row => row.to },
      { title: "When", kind: "tight", cell: row => row.at && time(row.at) },
    ], rows, { empty: "The provider has not refused any mail recently." }));
}

/** The allowance of each step of a warm-up, for the address that is furthest behind. */
function warmUpCard() {
  const hint = h("span");
  let today = 0;
  const chart = new Chart({ label: "Messages allowed per day", bars: true, height: 190,
    formatTime: day => day === today ? "today" : day < today ? `\u2212${today - day}d` : `+${day - today}d` });
  const element = card({ id: "warm-up", title: "Warm-up", hint }, chart.element);
  element.hidden = true;
  /** @param {any[]} sources */
  const set = sources => {
    const warming = sources.filter(source => source.warm_up_steps)
      .sort((a, b) => a.warm_up.allowed - b.warm_up.allowed);
    element.hidden = !warming.length;
    if (element.hidden) return;
    const [{ warm_up: { used, allowed }, warm_up_steps: steps, source }] = warming;
    today = Math.max(0, steps.indexOf(allowed));
    update(hint, `${source} has sent ${count(used)} of today's ${count(allowed)} messages. The allowance rises `,
      "after a day on which the provider accepts most of it, so the warm-up ends in ",
      `${counted(steps.length - today, "day")} at the earliest.`);
    // On the scale of the last step, the first ten could not be seen.
    /** @type {number[]} */
    const near = steps.slice(0, Math.max(today + 4, 5));
    /** @param {(step: number, day: number) => number | false} value */
    const values = value => near.map((step, day) => value(step, day) || null);
    chart.set({ times: near.map((_, day) => day), step: 1, series: [
      { name: "sent today", tone: "good", values: values((_, day) => day === today && used) },
      { name: "left today", tone: "info", values: values((step, day) => day === today && Math.max(0, step - used)) },
      { name: "allowance", tone: "plain", dashed: true, values: near }] });
  };
  return { element, set };
}
