// The nodes by zone, what threatens them, and what an operator does to them.

import { may, post } from "../core/api.js";
import { dialog } from "../core/dialog.js";
import { h, update } from "../core/dom.js";
import { NOTHING, count, counted, percent, sentence, shellWord, span, time } from "../core/format.js";
import { badge, button, card, meter, notice, remedyText, stateBadge, table, tiles, toast } from "../core/parts.js";

/** @typedef {import("../core/view.js").View} View */

const PAUSE_MS = { nodes: 5000, changes: 15000 };
const CHANGES_SHOWN = 10;
const DISK_LOW = 0.1;
/** @type {Record<string, {verb: string, title: string, text: string, done: string}>} */
const VERBS = {
  drain: { verb: "Drain", title: "Drain node", done: "is being drained",
    text: "The node accepts no new clients or deliveries, and finishes those in progress. It keeps its vote and its "
      + "copies of messages. You can stop the node once it has no leases and no sessions." },
  undrain: { verb: "Undrain", title: "Undrain node", done: "is back in service",
    text: "The node accepts clients and deliveries again. If the node is being removed, the removal is cancelled." },
  "transfer-leader": { verb: "Make leader", title: "Transfer leadership to node", done: "is becoming the leader",
    text: "Clients wait for a moment. No mail is lost." },
};

/** @param {View} view */
export async function nodesPage(view) {
  const [alerts, summary, zones, notes, changes] =
    [h("div.cluster-alerts", { id: "alerts" }), h("div"), h("div.stack"), h("div"), h("div")];
  view.every(PAUSE_MS.changes, async () => {
    const { annotations } = await view.get("/v1/annotations", { since: "7d" });
    update(changes, changeTable(annotations));
  });
  await view.every(PAUSE_MS.nodes, async () => {
    const [cluster, found] = await Promise.all([view.get("/v1/cluster"), view.get("/v1/problems")]);
    /** @type {any[]} */
    const problems = found.problems.filter((/** @type {any} */ problem) =>
      !problem.caused_by && (problem.area === "safety" || problem.subject?.kind === "node"));
    const lesser = problems.filter(problem => problem.severity === "note");
    update(alerts, problems.filter(problem => !lesser.includes(problem)).map(problem =>
      notice(problem.severity === "critical" ? "bad" : "warn", advice(problem))));
    update(summary, summaryTiles(cluster));
    update(zones, zoneCards(view, cluster));
    update(notes, lesser.length > 0 && card({ id: "notes", title: "Notes" }, lesser.map(one => h("div", advice(one)))));
  });
  return [alerts, card({ id: "summary" }, summary), zones, notes,
    card({ id: "changes", title: "Elections and lost nodes", hint: "The last 7 days, newest first" }, changes)];
}

/** @param {any} problem */
const advice = problem => [h("p", h("b", sentence(problem.sentence))), h("p", "Next: ", remedyText(problem.remedy))];

/** @param {any} cluster */
function summaryTiles(cluster) {
  const { local, can_lose: margin, feature_level: level, feature_level_newest: newest } = cluster;
  const versions = [...new Set(cluster.nodes.map((/** @type {any} */ node) => node.version).filter(Boolean))];
  return tiles([
    { title: "Leader", value: cluster.leader ?? "none", tone: cluster.leader ? undefined : "bad" },
    { title: "Reachable voters", value: `${local.voters_reachable} of ${local.voters}`,
      tone: local.voters_reachable < local.voters ? "bad" : undefined, hint: `by ${cluster.node}` },
    { title: "Tolerates the loss of", value: margin ? counted(margin, "node") : "no node",
      hint: cluster.zones && margin > 0 && (cluster.can_lose_zone ? "or any one zone" : "but not every zone") },
    { title: "Queued", value: count(cluster.queue?.messages), hint: "messages" },
    { title: "Version", value: versions.length > 1 ? "mixed" : versions[0] ?? NOTHING,
      hint: `feature level ${level}${level < newest ? ` of ${newest}` : ""}` },
  ]);
}

/**
 * Zones that have lost a node come first.
 * @param {View} view
 * @param {any} cluster
 */
function zoneCards(view, cluster) {
  /** @type {any[]} */
  const all = cluster.nodes;
  return [...new Set(all.map(node => node.zone))].sort().map(name => {
    const nodes = all.filter(node => node.zone === name);
    return { name, nodes, lost: nodes.filter(node => node.state === "unreachable") };
  }).sort((a, b) => b.lost.length - a.lost.length).map(({ name, nodes, lost }) => {
    const zone = cluster.zones?.find((/** @type {any} */ one) => one.name === name);
    const standing = zone && (lost.length === nodes.length ? badge("down", "bad")
      : zone.can_lose ? badge("loss tolerated", "good") : badge("loss not tolerated", "warn"));
    const title = zone ? `Zone ${name}` : cluster.zones ? "Without a zone" : "Nodes";
    const made = card({ title: h("span.row", title, standing) }, nodeTable(view, nodes, cluster),
      lost.map(node => h("p.cluster-loss", h("b", `Node ${node.name}`),
        ` has not responded for ${span(node.seen_ms / 1000)}`, node.last_error ? `: ${node.last_error}` : ".")));
    made.classList.add("cluster-zone");
    return made;
  });
}

/** @param {number} [perMinute] */
function perSecond(perMinute) {
  if (perMinute === undefined) return NOTHING;
  const rate = perMinute / 60;
  return [rate >= 10 || !rate ? count(Math.round(rate)) : rate.toFixed(1), h("small.quiet", "/s")];
}

/** @param {View} view @param {any[]} nodes @param {any} cluster */
function nodeTable(view, nodes, cluster) {
  // What a lost node last said is not shown as the present.
  /** @type {(cell: (node: any) => any) => (node: any) => any} */
  const live = cell => node => node.state === "unreachable" ? NOTHING : cell(node);
  return table([
    { title: "Node", kind: "cluster-name", cell: node => [h("b", node.name), h("small.quiet", node.address)] },
    { title: "State", kind: "cluster-state", cell: node => [stateBadge(node.state),
      node.state !== "unreachable" && (node.symptoms ?? []).map((/** @type {string} */ label) =>
        h("div", badge(label.replaceAll("_", " "), "warn")))] },
    { title: "Role", kind: "cluster-role", cell: node => node.leader ? stateBadge("leader") : node.role },
    { title: "Accepted", kind: "number cluster-rate",
      cell: live(({ figures }) => perSecond(figures?.queued_per_minute)) },
    { title: "Delivered", kind: "number cluster-rate", cell: live(({ figures }) => perSecond(figures?.delivered_per_minute)) },
    { title: "CPU", kind: "number", cell: live(({ figures }) => percent(figures?.cpu_percent / 100 || 0)) },
    { title: "In / out", kind: "number", cell: live(({ sessions }) => `${count(sessions.in)} / ${count(sessions.out)}`) },
    { title: "Disk free", kind: "cluster-disk", cell: live(({ disk_free_ratio: free }) =>
      meter(free, percent(Math.round(100 * free) / 100), free < DISK_LOW ? "bad" : "info")) },
    { title: "Version", cell: ({ version, feature_level: level }) => version ?? (level ? `level ${level}` : NOTHING) },
    ...may("operate_cluster")
      ? [{ title: "Actions", kind: "actions", cell: (/** @type {any} */ node) => actions(view, node, cluster) }] : [],
  ], nodes);
}

/** @param {View} view @param {any} node @param {any} cluster */
function actions(view, { name, state, role, leader }, cluster) {
  if (!cluster.leader) return null;
  const names = [state === "ready" && role === "voter" && !leader && "transfer-leader",
    state === "ready" && "drain", state === "draining" && "undrain"];
  return names.map(verb => {
    if (!verb) return null;
    const made = button(`${VERBS[verb].verb}…`, () => change(view, verb, name), "small");
    made.setAttribute("aria-label", `${VERBS[verb].verb} ${name}`);
    return made;
  });
}

/** @param {View} view @param {string} verb @param {string} node */
async function change(view, verb, node) {
  const words = VERBS[verb];
  const done = await dialog({ title: `${words.title} ${node}?`, body: h("p", words.text), verb: words.verb,
    command: `posthouse cluster ${verb} ${shellWord(node)}`, act: () => post(`/v1/cluster/${verb}`, { node }) });
  if (!done) return;
  toast(`Node ${node} ${words.done}.`);
  await view.refresh();
}

/** @param {any[]} annotations */
const changeTable = annotations => table([
  { title: "What", kind: "text", cell: one => sentence(one.sentence) },
  { title: "Time", kind: "tight", cell: one => time(one.time) },
  { title: "Lasted", kind: "tight", cell: one => one.ongoing ? badge("ongoing", "bad")
    : one.until && span((Date.parse(one.until) - Date.parse(one.time)) / 1000) },
], annotations.filter(({ kind }) => kind === "election" || kind === "node_down").slice(-CHANGES_SHOWN).reverse(),
{ empty: "None." });
