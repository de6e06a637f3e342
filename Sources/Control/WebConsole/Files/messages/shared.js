// What the pages of Messages have in common.

import { isWholePlatform, session } from "../core/api.js";
import { h } from "../core/dom.js";
import { timeText } from "../core/format.js";
import { button, field, heading, notice, tabs } from "../core/parts.js";
import { url } from "../core/view.js";

/** @typedef {Record<string, string>} Filter */

const RARE = ["user", "client", "larger", "provider", "pool", "source", "incoming"];
/** The conditions that the history and the queue both take. */
export const SELECTOR = ["from", "domain", "account", "tag", "stream", "list", ...RARE];

/** @param {Filter} query @param {string[]} names @returns {Filter} */
export const pick = (query, names) =>
  Object.fromEntries(names.filter(name => query[name]).map(name => [name, query[name]]));

/**
 * The filters that both tabs know go along.
 * @param {string} current @param {Filter} query
 */
export function top(current, query) {
  const common = pick(query, SELECTOR);
  const hasInbox = Boolean(session.caller.dev) || current === "Inbox";
  return [heading("Messages"), tabs([hasInbox && ["Inbox", url(["messages", "inbox"])], ["History", url(["messages"], common)],
    ["Queue", url(["messages", "queue"], common)]], current)];
}

/** @type {[string, string][]} */
const STREAMS = [["", "Any"], ["transactional", "Transactional"], ["bulk", "Bulk"], ["test", "Test"]];

/** @type {[string, string][]} */
const DIRECTIONS = [["", "Any"], ["false", "Outgoing"], ["true", "Incoming"]];

/**
 * These fields stay behind a button until one of them is in use.
 * @param {Filter} filter
 */
export function rareFields(filter) {
  const fields = [
    field("User or API key", "user", { value: filter.user }),
    field("Client", "client", { value: filter.client, placeholder: "192.0.2.0/24" }),
    field("Larger than (bytes)", "larger", { value: filter.larger, type: "number", min: 0 }),
    ...session.caller.account ? [] : [
      field("Provider", "provider", { value: filter.provider, placeholder: "google" }),
      field("Pool", "pool", { value: filter.pool }),
      field("Source address", "source", { value: filter.source }),
      field("Direction", "incoming", { value: filter.incoming, options: including(DIRECTIONS, filter.incoming) })]];
  if (RARE.some(name => filter[name])) return fields;
  fields.forEach(one => one.hidden = true);
  const more = button("More filters", () => {
    fields.forEach(one => one.hidden = false);
    more.hidden = true;
    fields[0].querySelector("input")?.focus();
  });
  return [...fields, more];
}

/** @param {Filter} filter */
export const commonFields = filter => [
  field("From", "from", { value: filter.from, placeholder: "@example.com" }),
  field("To domain", "domain", { value: filter.domain, placeholder: "example.org" }),
  (!session.caller.account || isWholePlatform()) && field("Account", "account", { value: filter.account }),
  field("Tag", "tag", { value: filter.tag, placeholder: "name=value" }),
  field("Stream", "stream", { value: filter.stream, options: including(STREAMS, filter.stream) }),
  field("Mailing list", "list", { value: filter.list })];

/**
 * A value from a URL stays in its list, so that the form shows what was asked.
 * @param {[string, string][]} known
 * @param {string | undefined} value
 * @returns {[string, string][]}
 */
export const including = (known, value) =>
  !value || known.some(([one]) => one === value) ? known : [...known, [value, value]];

/** @param {string | null} from */
export const sender = from => from === "" ? h("span.quiet", "<> (a report)") : from;

/** @param {any} mail an event, or a message of the queue */
export const author = mail => mail.from_name
  ? [h("bdi", mail.from_name), ` <${mail.header_from}>`] : sender(mail.header_from ?? mail.from);

/**
 * A list's column for what a message is: its subject, the From that its reader sees, and its tags.
 * @param {any[]} rows
 * @param {(row: any) => any} mail gives an event, or a message of the queue
 */
export const mailColumn = (rows, mail) => ({
  title: rows.some(row => mail(row).subject) ? "Message" : "From", kind: "sender",
  cell: (/** @type {any} */ row) => {
    const { subject, tags } = mail(row);
    const labels = Object.entries(tags ?? {}).map(pair => pair.filter(Boolean).join("=")).join(", ");
    return [subject && h("span.clipped.subject", { dir: "auto" }, subject),
      h(subject ? "small.quiet.clipped.from" : "span.from", author(mail(row))),
      labels && h("small.quiet.clipped", labels)];
  } });

/**
 * The column of a list that covers all accounts, if any of its mail has one.
 * @param {any[]} rows @param {(row: any) => any} mail
 */
export const accountColumn = (rows, mail) =>
  (!session.caller.account || isWholePlatform()) && rows.some(row => mail(row).account)
    ? [{ title: "Account", cell: (/** @type {any} */ row) => mail(row).account }] : [];

/**
 * The reply or the reason of an event.
 * @param {any} event @returns {string}
 */
export function words({ smtp, reason }) {
  return smtp ? [smtp.code, smtp.enhanced, smtp.text].filter(Boolean).join(" ") : reason ?? "";
}

/** @param {{from_time: string | null, until_time: string | null}[]} gaps */
export function gapNotice(gaps) {
  if (!gaps.length) return null;
  const [from, until] = [gaps[0].from_time, gaps[gaps.length - 1].until_time];
  return notice("warn", "This node lacks some events", from && ` after ${timeText(from)}`,
    from && until && " and", until && ` before ${timeText(until)}`, ". Another node may have them.");
}
