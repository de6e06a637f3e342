// One message: what became of a recipient and why, its timeline, and the verbs while it waits.

import { isWholePlatform, may, path, session } from "../core/api.js";
import { fill, h, update } from "../core/dom.js";
import { bytes, count, sentence, shellWord, time } from "../core/format.js";
import { card, copyButton, copyable, empty, facts, heading, link, notice, stateBadge } from "../core/parts.js";
import { url } from "../core/view.js";
import { contentAlone, contentCard } from "./content.js";
import { author, gapNotice, sender } from "./shared.js";
import { timeline, verdict } from "./story.js";
import { transcriptsCard } from "./transcripts.js";
import { reasonText, verbButtons } from "./verbs.js";

/** @typedef {import("../core/view.js").View} View */
/** @typedef {{events: any[], waiting: any, about: any, gaps: any[], resends?: string[]}} Way */

const POLL_MS = 30000;
const RECIPIENTS_MAX = 50;
/** @type {[string, string][]} */
const ABOVE = [["Messages", url(["messages"])]];
/** @type {Record<string, string[]>} */
const VERBS = { held: ["release", "bounce", "drop"], deferred: ["retry", "hold", "bounce", "drop"],
  account_paused: ["hold", "bounce", "drop"] };

/** @param {any} value @param {...number} statuses that mean "not here" */
const orElse = (value, ...statuses) => (/** @type {any} */ error) => {
  if (statuses.includes(error.status)) return value;
  throw error;
};

/**
 * Without a history, or with one that has lost the message, the queue may still know it.
 * @param {View} view @param {string} id @returns {Promise<Way | null>}
 */
async function queuedWay(view, id) {
  const about = await view.get(path`/v1/queue/${id}`).catch(orElse(null, 400, 404));
  const to = view.query.to ?? about?.deliveries[0]?.recipients[0];
  const waiting = about?.deliveries.find((/** @type {any} */ one) => one.recipients.includes(to));
  return waiting ? { events: [], waiting, about: { ...about, to, domain: waiting.domain }, gaps: [] } : null;
}

/** @param {View} view @param {string} id @param {string | number} recipient @returns {Promise<Way | null>} */
async function tracedWay(view, id, recipient) {
  const { messages: [message], gaps } = await view.get("/v1/trace", { q: id, recipient, limit: 1 });
  return message ? { events: message.events, waiting: message.waiting[0], about: message.events[0], gaps, resends: message.resent_as } : null;
}

/** @param {any} about an event, or a message of the queue */
function factsCard(about) {
  /** @param {import("../core/api.js").Query} query @param {import("../core/dom.js").Child} text */
  const search = (query, text) => link(url(["messages"], query), text);
  const from = (/** @type {string} */ address) => address ? search({ from: address }, address) : sender(address);
  const written = about.header_from ?? about.from;
  const tags = Object.entries(about.tags ?? {}).map(pair => pair.filter(Boolean).join("="));
  return card({ title: "Message", id: "facts" }, facts([
    ["To", about.to && search({ q: about.to }, about.to)], ["Written as", about.original_to],
    ["From", from(written)], ["Envelope from", about.from !== written && from(about.from)],
    ["Before rewrite", about.original_from],
    ["Resend of", about.resend_of && link(url(["messages", about.resend_of]), about.resend_of)],
    ["Accepted", about.accepted_at && time(about.accepted_at)],
    ["Scheduled for", about.send_at && time(about.send_at)], ["Expires", about.expires_at && time(about.expires_at)],
    ["Size", about.size && bytes(about.size)],
    ["Account", (!session.caller.account || isWholePlatform()) && about.account
      && link(url(["senders", "account", about.account]), about.account)],
    ["Stream", about.stream === "bulk" && "bulk"],
    ["List", about.list && search({ list: about.list }, about.list)], ["Tags", tags.length > 0 && tags.map(tag => h("div", search({ tag }, tag)))],
    ["Meta", about.meta && h("code", JSON.stringify(about.meta))],
    [about.event === "refused" ? "Id" : "Queue id", [h("code", about.id), copyButton(about.id)]],
    ["Message-ID", about.message_id && [h("code", about.message_id), copyButton(about.message_id)]],
  ]), copyable(`posthouse trace ${shellWord(about.id)}`));
}

/** @param {string[]} [ids] */
const resendsNotice = ids => ids
  && notice("plain", "Resent as ", ids.map((id, at) => [at > 0 && ", ", link(url(["messages", id]), id)]), ".");

/** @param {any[]} rows of a search @param {any} about @param {any} waiting */
function recipientsCard(rows, about, waiting) {
  const all = rows.filter((row, at) => rows.findIndex(one => one.event.recipient === row.event.recipient) === at)
    .sort((a, b) => a.event.recipient - b.event.recipient);
  return about.recipients > 1 && card({ id: "recipients", title: `${count(about.recipients)} recipients`,
    actions: all.length < about.recipients && link(url(["messages"], { q: about.id }), "List all") },
  h("ul.named", all.map(row => {
    const { recipient, to, event } = row.event;
    const isShown = recipient === about.recipient;
    return h("li", isShown ? h("b", { "aria-current": true }, to) : link(url(["messages", about.id], { recipient }), to),
      stateBadge((isShown ? waiting : row.waiting)?.state ?? event, (isShown ? waiting : row.waiting)?.cause));
  })));
}

/**
 * `why` speaks of all mail for the site. Advice about other mail would mislead.
 * @param {any} reason @param {Way} way of a recipient that is not held
 */
function concerns({ label, sentence }, { waiting, about }) {
  if (label.startsWith("account_")) return sentence.startsWith(`account ${about.account} `);
  if (label === "limited") return waiting.cause === "limited";
  return label === "deferred" ? waiting.state === "deferred" : !["held", "rule", "moved"].includes(label);
}

/** @param {View} view @param {Way} way */
async function whyCard(view, way) {
  const { waiting, about } = way;
  if (!may("read_cluster") || !["queued", "deferred"].includes(waiting?.state) || about.test) return null;
  const title = `Why mail for ${about.domain} waits`;
  try {
    const { site, reasons } = await view.get("/v1/why", { domain: about.to });
    return card({ id: "why", title, actions: link(url(["providers", site]), "Open the provider") },
      reasons.map((/** @type {any} */ reason) => concerns(reason, way) && h("div", reasonText(reason))));
  } catch (error) {
    return card({ id: "why", title }, h("p.quiet", sentence(/** @type {Error} */ (error).message)));
  }
}

/** @param {View} view @param {string} id */
export async function showMessage(view, id) {
  /** @returns {Promise<any[]>} */
  const recipients = () => view.get("/v1/search", { id, limit: RECIPIENTS_MAX })
    .then(found => found.rows, orElse([], 400, 409));
  let rows = await recipients();
  if (isWholePlatform() && rows.length > 0) {
    // The content and the buttons need the message's account, unless that has been deleted.
    const account = await view.get(path`/v1/accounts/${rows[0].event.account}`).catch(orElse(null, 404));
    session.messageAccount = account?.name ?? "";
  }
  const mayRead = may("read_content") && (!isWholePlatform() || Boolean(session.messageAccount));
  const named = view.query.to && rows.length > 0 ? (await view.get("/v1/search", { id, to: view.query.to })).rows : [];
  // Who opens a message wants to know about the recipient that it has not reached.
  const chosen = named[0] ?? [...rows].reverse().find(row => row.event.event !== "delivered") ?? rows.at(-1);
  const recipient = view.query.recipient ?? chosen?.event.recipient ?? 0;
  const [head, news] = [h("div.stack"), h("div.stack", { role: "status", id: "news" })];
  const [left, right, content] = [h("div.stack"), h("div.stack"), h("div.news")];
  fill(view.root, head, news, content, h("div.message", left, right));
  let [mayChange, isFirst] = [true, true];

  await view.every(POLL_MS, async () => {
    if (!mayChange) return;
    const way = await tracedWay(view, id, recipient).catch(orElse(null, 409)) ?? await queuedWay(view, id);
    if (!isFirst && way?.about.recipients > 1) rows = await recipients();
    [mayChange, isFirst] = [Boolean(way?.waiting), false];
    if (!way) {
      const kept = mayRead && await contentAlone(view, id);
      if (kept) {
        fill(head, heading(id, { above: ABOVE, below: "The history has no events of this message." }), kept);
        return [left, right, content].forEach(part => fill(part));
      }
      fill(head, heading("No such message", { above: ABOVE }), card("", empty("Neither the history nor the queue has ",
        h("code", id), ". It may be too old. ", link(url(["messages"], { q: id }), "Search for it"))));
      return [left, right, content].forEach(part => fill(part));
    }
    const { events, waiting, about, gaps } = way;
    const isAlone = about.recipients === 1;
    update(head, heading(about.to ?? id, { above: ABOVE,
      below: [about.subject && h("b.subject.clipped", { id: "subject", dir: "auto" }, about.subject),
        "From ", h("span", author(about)),
        !isAlone && waiting && may("operate_account") && ". The buttons act on this recipient only."],
      actions: waiting && verbButtons(VERBS[waiting.cause] ?? VERBS[waiting.state] ?? ["hold", "bounce", "drop"],
        isAlone ? { id: about.id } : { id: about.id, to: about.to }, done => {
          fill(news, done);
          return view.refresh();
        }) }), h("div", { id: "verdict" }, verdict(events, waiting)), gapNotice(gaps),
    resendsNotice(way.resends));
    const steps = card({ title: "Timeline", id: "timeline" }, timeline(events, waiting));
    update(right, recipientsCard(rows, about, waiting), factsCard(about));
    if (mayRead && about.event !== "refused" && (!waiting || !content.hasChildNodes())) {
      fill(content, contentCard(view, about, Boolean(waiting)));
    }
    // `why` and the transcripts ask all nodes, and may be slow.
    if (!left.hasChildNodes()) update(left, steps);
    const [why, dialogues] = await Promise.all([whyCard(view, way), transcriptsCard(view, about)]);
    update(left, why, steps, dialogues);
  });
}
