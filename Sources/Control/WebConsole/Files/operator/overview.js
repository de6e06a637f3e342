// The Overview: whether mail flows, whether the cluster is safe, and what to do if not.

import { Chart } from "../core/chart.js";
import { fill, h, update } from "../core/dom.js";
import { NOTHING, bytes, count, counted, percent, sentence, span, stateTone, time, stateTitle, steeringWords } from "../core/format.js";
import { badge, card, empty, heading, icon, link, stateBadge, table, tiles } from "../core/parts.js";
import { markOf, trafficCard } from "../core/traffic.js";
import { url } from "../core/view.js";
import { problemItems, withoutReply } from "./problems.js";
import { checkCards, firstSteps } from "./start.js";

/** @typedef {import("../core/view.js").View} View */
/** @typedef {import("../core/format.js").Tone} Tone */
/** @typedef {Record<string, [string, Tone]>} Words */

export const style = "operator/overview.css";

/** @type {Words} */
const FLOW = {
  flowing: ["Mail flows", "good"], idle: ["Ready for mail", "good"],
  waiting: ["Mail is waiting", "info"], troubled: ["A problem needs attention", "warn"], late: ["Mail is late", "warn"],
  impaired: ["Some mail is delayed", "warn"], stopped: ["Mail has stopped", "bad"],
};
/** @type {Words} */
const SAFETY = {
  safe: ["The cluster is safe", "good"], single: ["No node to spare", "info"],
  degraded: ["The cluster is degraded", "warn"], no_quorum: ["No quorum", "bad"],
};
const UNKNOWN = { state: "unknown", sentence: "No answer from this node. Any other node shows the same cluster" };
const PAUSE_MS = { status: 5000, sites: 15000 };
const SHOWN = { problems: 5, sites: 5, changes: 6, nodes: 24 };

/** @param {View} view */
export async function show(view) {
  const steps = view.path[0] === "checks" ? checkCards(view) : await firstSteps(view);
  if (steps) {
    fill(view.root, await status(view), steps);
    return;
  }
  const [totals, changes, sites] = [h("div"), h("ul.overview-changes"), h("div")];
  const speed = new Chart({ label: "Time to delivery", height: 180, format: duration });
  const traffic = trafficCard(view, { above: totals, onData: (data, annotations) => {
    update(totals, totalTiles(data));
    update(changes, changeItems(annotations));
    speed.set({ ...data, empty: "No deliveries in this period", series: [
      { name: "95 %", tone: "info", values: data.rows.map(row => row?.delivery_p95_ms ?? null) }] });
  } });
  view.every(PAUSE_MS.sites, async () => update(sites, siteTable((await view.get("/v1/sites")).sites)));
  // All appears at once, so that no problem pushes a link away from under the pointer.
  fill(view.root, await status(view), traffic,
    card({ id: "sites", title: "Providers", hint: "Worst first. Waiting counts deliveries, which may have many "
      + "recipients each.",
      actions: link(url(["providers"]), "All providers") }, sites),
    h("div.columns",
      card({ title: "Time to delivery", hint: "For 95 % of the recipients. Waiting mail counts with its time so far." }, speed.element),
      card({ id: "changes", title: "Recent changes", hint: "The marks in the charts, newest first" }, changes)));
}

/**
 * The heading, the two answers and the problems, once they are known.
 * @param {View} view
 */
async function status(view) {
  const [facts, queue, nodes, rules] = [h("span"), h("div"), h("div"), h("div", { id: "rules" })];
  const [flow, safety] = [h("div", { role: "status" }), h("div", { role: "status" })];
  const [first, rest, summary] = [h("ul.problems"), h("ul.problems"), h("summary")];
  const more = h("details.problems-more", summary, rest);
  const problems = card({ id: "problems" }, first, more);
  problems.hidden = true;
  const top = heading("Overview", { below: facts, actions: !view.path.length && link(url(["overview", "checks"]), "Run the checks") });
  let known = "";
  await view.every(PAUSE_MS.status, async () => {
    const [found, cluster] = await Promise.all([view.get("/v1/problems"), view.get("/v1/cluster")])
      .catch(refusal => {
        // An old "Mail flows" would be a false answer.
        for (const place of [flow, safety]) update(place, answer(UNKNOWN, {}));
        if (!view.signal.aborted) document.title = "Unknown · Posthouse";
        throw refusal;
      });
    // A leader that has lost its voters keeps the title for a moment.
    const leader = found.safety.state === "no_quorum" ? null : cluster.leader;
    update(facts, !cluster.name ? `Node ${cluster.node}` : [`Cluster ${cluster.name}`, counted(cluster.nodes.length, "node"),
      leader ? `leader ${leader}` : "no leader", `as seen by ${cluster.node}`].join(" · "));
    update(flow, answer(flowShown(cluster, found.problems), FLOW));
    update(safety, answer(found.safety, SAFETY));
    update(queue, queueTiles(cluster.queue));
    update(nodes, nodeMap(cluster.nodes, leader));
    update(rules, (cluster.rules ?? []).length > 0 && ruleCard(cluster.rules));
    /** @type {any[]} */
    const all = found.problems.filter((/** @type {any} */ problem) => !problem.caused_by);
    const urgent = all.filter(problem => problem.severity !== "note").length;
    const shown = urgent > SHOWN.problems + 1 ? SHOWN.problems : urgent;
    update(first, problemItems(view, all.slice(0, shown)));
    update(rest, problemItems(view, all.slice(shown)));
    update(summary, [urgent > shown && counted(urgent - shown, "more problem"),
      all.length > urgent && counted(all.length - urgent, "note")].filter(Boolean).join(" and "));
    [problems.hidden, first.hidden, more.hidden] = [!all.length, !shown, all.length === shown];
    // The slower cards must not contradict a new problem.
    const state = JSON.stringify([leader, all.map(({ label, subject }) => `${label} ${subject?.name}`).sort()]);
    if (known && known !== state) view.refresh();
    known = state;
    document.title = `${urgent ? `(${urgent}) ` : ""}Overview · Posthouse`;
  });
  return [top,
    h("div.overview-answers", card({ id: "flow" }, flow, queue), card({ id: "safety" }, safety, nodes)),
    problems, rules];
}

/**
 * The totals may be good while a small part of the mail cannot leave. That is not green.
 * The sentence and the tiles below it come from one answer, so that their numbers agree.
 * @param {any} cluster
 * @param {any[]} problems
 */
function flowShown({ flow, queue }, problems) {
  const reply = problems.find(problem => problem.sentence === flow.sentence)?.reply;
  if (FLOW[flow.state]?.[1] !== "good") return { ...flow, sentence: withoutReply(flow.sentence, reply) };
  const late = problems.find(({ label }) => label === "mail_late");
  if (late) return { state: "late", sentence: late.sentence.split(";")[0] };
  const isTroubled = problems.some(({ area, severity }) => area === "flow" && severity === "critical");
  const isWaiting = flow.state === "idle" && queue.due + queue.leased + queue.deferred + queue.held > 0;
  return { ...flow, state: isTroubled ? "troubled" : isWaiting ? "waiting" : flow.state };
}

/** @param {{state: string, sentence: string}} said @param {Words} words */
function answer(said, words) {
  const [title, tone] = words[said.state] ?? ["Unknown", "plain"];
  return h(`div.overview-answer.${tone}`, h("span.sign", icon(tone)),
    h("div", h("h2", title), h("p.quiet", sentence(said.sentence))));
}

/** @param {any} queue */
function queueTiles(queue) {
  if (!queue) return null;
  // Mail that waits on its node is due, although it has a lease.
  const shown = { ...queue, due: queue.due + queue.leased - queue.sending, leased: queue.sending };
  return [tiles(["due", "leased", "deferred", "held", "scheduled"].map(state => ({
    title: stateTitle(state), value: count(shown[state] ?? 0),
    href: url(["messages", "queue"], state === "due" && shown.due > queue.due ? {} : { state }) }))),
  queue.messages > 0 && h("small.quiet", `Deliveries of ${counted(queue.messages, "message")} (`,
    bytes(queue.stored_bytes), `); the oldest has waited ${span(queue.oldest_seconds)}.`)];
}

/**
 * The nodes by zone. In a large cluster, those that are not ready come first.
 * @param {any[]} all
 * @param {string | null} leader
 */
function nodeMap(all, leader) {
  const nodes = all.map(node => node.state === "ready" && node.symptoms?.length
    ? { ...node, state: node.symptoms[0].replaceAll("_", " "), tone: "warn" } : node)
    .sort((a, b) => Number(a.state === "ready") - Number(b.state === "ready"))
    .slice(0, SHOWN.nodes).sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  const zones = [...new Set(nodes.map(node => node.zone ?? ""))].sort();
  /** @param {any} node */
  const chip = ({ name, state, tone }) => h(`a.overview-node.${tone ?? stateTone(state)}`,
    { href: url(["cluster"]) }, h("i.swatch"), name,
    (state !== "ready" || name === leader) && h("small", state === "ready" ? "leader" : state));
  return h("div.overview-zones",
    zones.map(zone => h("div", h("span.quiet", zone || (zones.length > 1 ? "No zone" : "Nodes")),
      h("div.row", nodes.filter(node => (node.zone ?? "") === zone).map(chip)))),
    all.length > nodes.length && link(url(["cluster"]), `and ${all.length - nodes.length} more`));
}

/** @param {any[]} rules */
function ruleCard(rules) {
  /** @param {object} filter */
  const words = filter => Object.entries(filter)
    .map(([name, value]) => value === true ? name : `${name} ${value}`).join(", ");
  return card({ title: "Standing rules", hint: "Each rule applies to the mail that matches its filter",
    actions: link(url(["messages", "queue"]), "See the queue") }, table([
    { title: "Rule", kind: "text", cell: rule =>
      `${rule.action} ${rule.queued_only ? "queued" : "new"} mail (${words(rule.filter)})${steeringWords(rule)}` },
    { title: "Reason", kind: "text", cell: rule => rule.reason },
    { title: "Caught", kind: "number", cell: rule => count(rule.recipients) },
    { title: "Until", cell: rule => time(rule.until) },
  ], rules));
}

/** @param {number} milliseconds */
function duration(milliseconds) {
  /** @type {[string, number][]} */
  const units = [["h", 3600000], ["m", 60000], ["s", 1000]];
  const [unit, size] = units.find(([, size]) => milliseconds >= size) ?? ["ms", 1];
  return `${+(milliseconds / size).toFixed(size > 1 ? 1 : 0)}${milliseconds ? unit : ""}`;
}

/** @param {import("../core/traffic.js").Traffic} traffic */
function totalTiles({ total, range }) {
  /** @param {string} [outcome] */
  const search = outcome => url(["messages"], { outcome, ...range });
  const slowest = total.delivery_p95_ms;
  return tiles([
    { title: "Accepted", value: count(total.accepted), href: search() },
    { title: "Delivered", value: count(total.delivered), href: search("delivered") },
    { title: "Deferrals", value: count(total.deferred), href: search("deferred") },
    { title: "Failed", value: count(total.returned + total.bounced + total.expired),
      href: search("returned,bounced,expired") },
    { title: "Hard bounce rate", value: percent(total.bad_mailbox_rate), href: url(["senders"]) },
    { title: "Complaints", value: count(total.complained), href: search("complained") },
    { title: "Time to delivery, 95 %", value: slowest === null ? NOTHING : duration(slowest) },
  ]);
}

/** @param {any[]} sites */
const siteTable = sites => table([
  { title: "Provider", cell: site => site.title },
  { title: "State", cell: site => h("span.row", site.late > 0 && badge("late", "warn"), stateBadge(site.state)) },
  { title: "Waiting", kind: "number", cell: ({ queue }) => count(queue.due + queue.leased + queue.deferred) },
  { title: "Delivered, 1h", kind: "number", cell: site => count(site.last_hour?.delivered) },
  { title: "Last reply", kind: "text", cell: ({ last_reply: last }) => last && h("span.quiet.clipped", last.reply) },
], sites.slice(0, SHOWN.sites), { href: site => url(["providers", site.site]), empty: "No mail has been sent recently." });

/** @param {any[] | null} annotations */
function changeItems(annotations) {
  if (!annotations) return h("li", empty("This node cannot provide this information now."));
  if (!annotations.length) return h("li", empty("No election, pause or change of settings."));
  return annotations.slice(-SHOWN.changes).reverse().map(annotation => {
    const { letter, tone, text } = markOf(annotation);
    const { kind, subject } = annotation;
    const parts = kind === "pause" ? ["providers", subject]
      : kind === "settings" ? ["cluster", "settings", subject] : ["cluster"];
    return h("li", h(`span.badge.${tone}`, { "aria-hidden": true }, letter),
      h("a.clipped", { href: url(parts) }, text), h("small.quiet", time(annotation.time)));
  });
}
