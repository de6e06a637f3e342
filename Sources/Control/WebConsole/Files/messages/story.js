// A recipient's fate in words: the answer at the top of a message's page, and its timeline.

import { may } from "../core/api.js";
import { h } from "../core/dom.js";
import { ago, counted, span, stateTone, time } from "../core/format.js";
import { link, notice, stateBadge } from "../core/parts.js";
import { url } from "../core/view.js";
import { words } from "./shared.js";

/** @typedef {import("../core/dom.js").Child} Child */

/**
 * The classes of Docs/Reference/Replies.md#classes-of-replies.
 * @type {Record<string, string>}
 */
const CLASSES = {
  rate_limited: "The provider is limiting the sending rate.",
  reputation_block: "The provider blocks our address or the sender.",
  policy_auth: "SPF, DKIM, DMARC or a DNS name has failed the provider's check.",
  greylisted: "The provider defers the first attempt (greylisting).",
  tls_required: "The provider requires TLS.",
  bad_mailbox: "The mailbox does not exist.",
  inactive_mailbox: "The mailbox is no longer in use.",
  mailbox_full: "The mailbox is full.",
  bad_domain: "The domain does not exist, or does not accept mail.",
  message_too_large: "The message is too large for the provider.",
  spam_content: "The provider classifies the content as spam.",
  loop: "The message is in a mail loop.",
  relay_denied: "The next hop does not accept this mail from us.",
};
/** @type {Record<string, string>} */
const SUPPRESSIONS = {
  bounce: "Earlier mail to this address has bounced.", complaint: "The recipient has marked earlier mail as spam.",
  unsubscribe: "The recipient has unsubscribed.", manual: "The address was added manually.",
  import: "The address was imported.", operator: "The address is on the operator's list.",
};
/**
 * What happened, and what to do.
 * @type {Record<string, [string, string?]>}
 */
const ENDS = {
  delivered: ["Delivered: the next hop accepted the message.",
    "If the recipient cannot find the message, ask them to look in the spam folder, or give the Message-ID and this "
      + "reply to their administrator."],
  returned: ["Hard bounce: the message was refused permanently."],
  refused: ["Posthouse refused the message, so it was never queued.",
    "If the client has sent the message again, that attempt is listed separately."],
  expired: ["The message could not be delivered in time."],
  dropped: ["The message was deleted before it was delivered."],
  suppressed: ["The message was not sent: the address is on a suppression list."],
  bounced: ["Late bounce: the next hop accepted the message, but a bounce arrived later."],
  complained: ["The message arrived, and the recipient marked it as spam."],
  unsubscribed: ["The message arrived, and the recipient unsubscribed."],
};
/**
 * The causes of Docs/Reference/Search.md#why-mail-waits, and what ends each.
 * @type {Record<string, [string, string?]>}
 */
const WAITS = {
  turn: ["The message is waiting for its turn."], sending: ["The message is being delivered now."],
  retry: ["The message is waiting for another attempt."], held: ["The message is held until somebody releases it."],
  scheduled: ["The message is waiting for the time that its sender has set."],
  account_paused: ["The message is waiting because its account is paused.", "It is sent when the account is resumed."],
  limited: ["The message is waiting for its turn.", "An operator has limited the rate of such mail."],
  account_rate: ["The message is waiting for its turn.", "Its account may send only at a limited rate."],
  throttled: ["The message is waiting for its turn.", "Mail to this provider is throttled."],
  unreachable: ["The message is waiting for another attempt.",
    "The next hop is not accepting mail, so all mail for it is waiting."],
  provider_paused: ["The message is waiting because mail to its provider is paused."],
  source_paused: ["The message is waiting because the addresses that could send it are paused."],
  domain_limited: ["The message is waiting for its turn.", "The provider limits mail from the sender's domain."],
  dkim_record_lost: ["The message is waiting because the DKIM record of its domain is missing or wrong.",
    "It is sent when the record is published again."],
  no_source: ["The message is waiting because no node can send it.",
    "The operator must check the nodes and the IP pool."],
};

/** @param {any[]} events @param {(event: any) => boolean} test */
const newest = (events, test) => events.filter(test).pop();

/** @param {any} event */
const isArrival = ({ event }) => event === "accepted" || event === "refused";

/** @param {string} text */
const quote = text => text && h("code.reply", text);

/** @param {any} event */
function suppressionLink({ account, to, reason }) {
  const isOwn = account && reason !== "operator";
  return (isOwn || may("read_cluster")) && h("p", link(
    url(isOwn ? ["senders", "account", account, "suppressions"] : ["senders", "suppressions"], { address: to }),
    "Show the entry"));
}

/**
 * @param {any[]} events of one recipient, the oldest first
 * @param {any} [waiting] what the queue says of it
 */
export function verdict(events, waiting) {
  if (waiting) {
    const isHeld = waiting.cause === "held";
    const isPaused = waiting.cause === "account_paused";
    const [title, why] = WAITS[waiting.cause] ?? ["The message is waiting."];
    const last = newest(events, event => event.event === (isHeld ? "held" : "deferred")) ?? {};
    return notice(stateTone(waiting.state), h("h2", title),
      h("p", why ?? (!isHeld && CLASSES[last.class]), last.actor && `Held by ${last.actor}.`,
        !isPaused && waiting.next_attempt && [" The next attempt is ", ago(waiting.next_attempt), "."]),
      quote(isHeld ? last.reason ?? waiting.last_reply : waiting.last_reply ?? words(last)));
  }
  // A report or a duplicate may follow, and a late bounce may precede the final event.
  const last = newest(events, event => event.event in ENDS && !event.final) ?? newest(events, event => event.final);
  if (!last) return notice("plain", h("h2", "The message is not in the queue, and this node lacks its last event."));
  const [title, advice] = last.test && last.event === "delivered" ? ["The delivery was simulated."]
    : ENDS[last.event] ?? [`The last event of the message is ${last.event}.`];
  const isSuppressed = last.event === "suppressed";
  return notice(stateTone(last.event),
    h("h2", last.event === "returned" && last.actor ? "The message was bounced manually." : title),
    h("p", isSuppressed ? SUPPRESSIONS[last.reason] : CLASSES[last.class], last.actor && ` By ${last.actor}.`,
      last.event === "refused" && last.reason && `${last.reason}.`,
      last.test && " This is test mail: nothing has left Posthouse."),
    isSuppressed ? suppressionLink(last) : quote(words(last)),
    last.event === "refused" && last.to && /suppress/.test(words(last)) && suppressionLink(last),
    advice && !last.test && h("p.quiet", advice));
}

/** @param {any} event @returns {Child[]} */
function details(event) {
  const { client, mx, source, tls, failed_certificate: failed } = event;
  const address = source.ip ?? source.local_ip;
  const who = client.user ?? client.local_user;
  const arrival = !isArrival(event) ? [] : [client.way_in && `by ${client.way_in.replace(/smtp|http/,
    (/** @type {string} */ name) => name.toUpperCase())}`, client.ip && `from ${client.ip}`, who && `as ${who}`];
  return [...arrival, event.actor && `by ${event.actor}`, event.attempt && `attempt ${event.attempt}`,
    event.node && `on node ${event.node}`, address && `from ${address}`,
    mx.host && `to ${mx.host}${mx.ip && !mx.host.includes(mx.ip) ? ` [${mx.ip}]` : ""}`,
    tls && [tls.version, tls.verified !== "none" && tls.verified].filter(Boolean).join(" "),
    tls?.cipher, tls?.certificate && `certificate ${tls.certificate.name} by ${tls.certificate.issuer}`,
    failed && `failed certificate ${failed.name} by ${failed.issuer}`,
    event.tls_fallback && `without TLS (${event.tls_fallback})`,
    event.dkim && `DKIM ${event.dkim}`, event.class?.replace(/_/g, " "),
    event.other_id && link(url(["messages", event.other_id]), "the other copy"),
    event.report_id && link(url(["messages", event.report_id]), `the sender's report (${event.reason})`)].filter(Boolean);
}

/** @param {any} event @param {number} start */
function step(event, start) {
  const seconds = (Date.parse(event.time) - start) / 1000;
  return h(`li.${stateTone(event.event)}`,
    h("div.row", stateBadge(event.event), time(event.time),
      !isArrival(event) && h("small.quiet", `+${seconds < 10 ? `${Math.max(0, seconds).toFixed(1)}s` : span(seconds)}`)),
    h("p.quiet", details(event).map((part, at) => [at > 0 && " · ", h("span", part)])),
    !event.report_id && quote(words(event)));
}

/**
 * A long run of deferrals shows its first and its last.
 * @param {any[]} events
 * @param {any} [waiting]
 */
export function timeline(events, waiting) {
  const start = Date.parse(events[0]?.accepted_at ?? events[0]?.time);
  /** @type {any[][]} */
  const runs = [];
  for (const event of events) {
    const run = runs.at(-1);
    if (event.event === "deferred" && run?.[0].event === "deferred") run.push(event);
    else runs.push([event]);
  }
  const steps = (/** @type {any[]} */ some) => some.map(event => step(event, start));
  return h("ol.timeline", runs.map(run => run.length < 4 ? steps(run) : [steps(run.slice(0, 1)),
    h("li.warn", h("details", h("summary", counted(run.length - 2, "more deferral")),
      h("ol.timeline", steps(run.slice(1, -1))))), steps(run.slice(-1))]),
  waiting && h(`li.now.${stateTone(waiting.state)}`, h("div.row", stateBadge(waiting.state, waiting.cause), "now"),
    waiting.next_attempt && h("p.quiet", "next attempt at ", time(waiting.next_attempt))));
}
