// An account's first page: what is wrong, its rates against the brake's limits, and its mail.

import { path, session } from "../core/api.js";
import { fill, h, update } from "../core/dom.js";
import { NOTHING, ago, bytes, count, counted, percent, sentence, span, time, stateTitle } from "../core/format.js";
import { badge, card, empty, facts, link, meter, notice, stateBadge, table, tiles } from "../core/parts.js";
import { trafficCard } from "../core/traffic.js";
import { url } from "../core/view.js";
import { PAGE_ROWS, SLOW_MS } from "./owner.js";

/** @typedef {import("./owner.js").Owner} Owner */
/** @typedef {import("../core/dom.js").Child} Child */

const PAUSE_MS = 15000;
/** As far back as the brake looks. */
const WEEK = "7d";
const FAILURES = "returned,bounced,complained";
const [FAILURES_SHOWN, NAMES_SHOWN, WARNINGS_SHOWN] = [5, 6, 3];

/** @param {any} share @returns {"bad" | "warn" | "good" | "plain"} */
function shareTone({ rate, limit, enough }) {
  if (!enough || !limit) return "plain";
  return rate >= limit ? "bad" : rate >= limit / 2 ? "warn" : "good";
}

/** @param {any} share */
const shareText = ({ count: part, recipients, days }) =>
  `${count(part)} of ${count(recipients)} ${days > 1 ? `in ${days} days` : "today"}`;

/**
 * A share in a table.
 * @param {any} share
 */
export const shareCell = share => share.rate === null ? h("span.quiet", NOTHING)
  : h("span.senders-share", h(`b.${shareTone(share)}`, percent(share.rate)), " ",
    h("small.quiet", shareText(share)));

/** @param {any} account */
export const accountBadges = account => h("span.row",
  account.state === "paused" && account.pause?.stream ? badge(`${account.pause.stream} paused`, "warn")
    : (account.state !== "active" || !account.results.reported) && stateBadge(account.state),
  account.results.reported && stateBadge("reported"));

/**
 * @param {Owner} owner
 * @param {(owner: Owner, account: any) => Child} [actions] the operator's buttons
 */
export async function showAccount(owner, actions) {
  if (owner.isPlatform) return showPlatform(owner);
  const { view, account: name = "" } = owner;
  const read = () => view.get(session.caller.account ? "/v1/account" : path`/v1/accounts/${name}`);
  let first;
  try {
    first = await read();
  } catch (error) {
    const { code, message } = /** @type {any} */ (error);
    fill(view.root, owner.itemTop(name), code === "no_such_account" && card("", empty(sentence(message))));
    if (code === "no_such_account") return;
    throw error;
  }
  const [top, alarm, setup, shares, limits] = [0, 0, 0, 0, 0].map(() => h("div.stack"));
  const mail = mailCards(owner);
  fill(view.root, top, alarm, setup, shares, mail.cards, limits);
  let known = first;
  await Promise.all([mail.shown, !first.own && watchSetup(owner, setup, !first.senders?.length),
    view.every(PAUSE_MS, async () => {
    const account = known ?? await read();
    known = undefined;
    update(top, owner.top({ beside: accountBadges(account), actions: actions?.(owner, account) }));
    update(alarm, alarmNotice(account));
    update(shares, h("div.senders-three", shareCards(account.results), queueCard(account)));
    update(limits, limitsCard(account));
  })]);
}

/** @param {Owner} owner */
function showPlatform(owner) {
  const { view } = owner;
  // An operator compares accounts in the list of all accounts.
  if (!session.caller.account) return location.replace(owner.url("domains"));
  const [mail, setup, accounts] = [mailCards(owner), h("div.stack"), h("div")];
  fill(view.root, owner.top(), setup, mail.cards, accounts);
  return Promise.all([mail.shown, watchSetup(owner, setup, false), view.every(SLOW_MS, async () => {
    const stats = await view.get("/v1/stats", { by: "account", sort: "bad_mailboxes", since: WEEK, limit: PAGE_ROWS });
    update(accounts, stats.total.answered > 0 && originCard("By account", "Account", stats));
  })]);
}

/** @param {any} account */
function alarmNotice({ name, pause, results, queued_messages: queued }) {
  if (!pause && !results.reported) return null;
  const causes = [["hard bounces", results.bad_mailboxes], ["complaints", results.complaints],
    ["refusals for spam", results.spam_refusals]]
    .filter(([noun, share]) => share && shareTone(share) === "bad" && !pause?.reason.includes(`${noun}: `));
  const isOwn = Boolean(session.caller.account);
  const advice = isOwn
    ? "Send mail only to people who have asked for it, and remove the addresses that have failed."
    : pause ? "If the rest of the list is no better, drop it before you resume."
      : "Pause the account before providers block the addresses that all accounts share.";
  return notice(results.reported ? "bad" : "warn", h("div.senders-lines", { id: "alarm" },
    pause && [h("p", h("b", "Paused"), pause.by && ` by ${pause.by}`, " since ", time(pause.time),
      pause.reason ? `: ${pause.reason}` : "."),
    h("p", pause.stream ? `Only ${pause.stream} mail is held. ` : "New mail is accepted, and is held with the rest. ",
      pause.daily_allowance && `Other mail is limited to ${counted(pause.daily_allowance, "recipient")} a day. `,
      isOwn && "Only the operator can end the pause.")],
    causes.map(([noun, share]) => h("p", h("b", `Too many ${noun}: `),
      `${percent(share.rate)}, ${shareText(share)}. The limit is ${percent(share.limit)}.`)),
    results.reported && h("p", advice),
    h("p.row",
      results.reported && h("a.button.small",
        { href: url(["messages"], { account: name, outcome: FAILURES, since: WEEK }) }, "See the failures"),
      queued > 0 && h("a.button.small", { href: url(["messages", "queue"], { account: name }) },
        `See ${counted(queued, "queued message")}`))));
}

/**
 * What keeps an application from sending, or from hearing of its mail.
 * @param {Owner} owner
 * @param {HTMLElement} place
 * @param {boolean} needsDomain
 */
function watchSetup(owner, place, needsDomain) {
  const { view, account } = owner;
  return view.every(SLOW_MS, async () => {
    const [{ domains }, { webhooks }] = await Promise.all(["/v1/domains", "/v1/webhooks"]
      .map(target => view.get(target, { account, limit: PAGE_ROWS })));
    /** @param {any} one */
    const domainLine = ({ domain, verified, verified_until: until }) => (!verified || until) && [
      "The domain ", link(owner.url("domains", domain), domain),
      verified ? [" has lost its DNS record. Its mail is refused from ", time(until), " on."]
        : " is not verified, so its mail is refused."];
    /** @param {any} one */
    const webhookLine = ({ id, url: target, state, failure }) => ["failing", "gone"].includes(state) &&
      ["The webhook ", link(owner.url("webhooks", id), target), ` is ${state}: ${failure ?? "410"}`];
    const lines = [
      needsDomain && !domains.length && ["This account can send only test mail until it has ",
        link(owner.url("domains"), "a verified domain"), "."],
      ...[domains.map(domainLine), webhooks.map(webhookLine)]
        .flatMap(all => all.filter(Boolean).slice(0, WARNINGS_SHOWN))].filter(Boolean);
    update(place, lines.length > 0 &&
      notice("warn", h("div.senders-lines", { id: "setup" }, lines.map(line => h("p", line)))));
  });
}

/** @param {any} results */
function shareCards({ bad_mailboxes: bad, complaints, spam_refusals: spam, doubtful, resumed }) {
  /** @param {string} title @param {any} share @param {string} none @param {Child} [more] */
  const one = (title, share, none, more) => card("",
    tiles([{ title, value: percent(share.rate), tone: shareTone(share) }]),
    share.rate === null ? h("small.quiet", none) : [
      share.limit ? meter(share.rate / share.limit,
        `${shareText(share)}; warning at ${percent(share.limit)}`, shareTone(share)) : shareText(share),
      !share.enough && h("small.quiet", "Too little mail to calculate a rate.")],
    share.stream && share.rate !== null && h("small.quiet", `Counted in ${share.stream} mail.`),
    more ? h("small.quiet", more) : null,
    resumed && h("small.quiet", "Counted since the account was resumed, ", ago(resumed), "."));
  return [
    one("Hard bounce rate", bad, "No mail in the last 7 days.",
      doubtful > 0 && `${count(doubtful)} may be a provider's outage, and cause no pause.`),
    one("Complaints", complaints, "Unknown: no mail went to a provider that reports them."),
    spam?.count > 0 && one("Refused as spam", spam, "")];
}

/** @param {any} account */
function queueCard({ name, queued_messages: messages, queued_bytes: size, ...limits }) {
  const used = Math.max(messages / (limits.max_queued_messages ?? Infinity),
    size / (limits.max_queued_bytes ?? Infinity));
  return card("", tiles([{ title: "Queued messages", value: count(messages),
    href: url(["messages", "queue"], { account: name }) }]),
  (limits.max_queued_messages || limits.max_queued_bytes) && meter(used,
    `${percent(used)} of its quota`, used >= 1 ? "bad" : used >= 0.8 ? "warn" : "info"));
}

/** @param {any} account */
const limitsCard = account => card({ id: "limits", title: "Limits" }, facts([
  ["Rate", account.rate ? `${account.rate} recipients` : "no limit"],
  ["Quota", [account.max_queued_messages && counted(account.max_queued_messages, "message"),
    account.max_queued_bytes && bytes(account.max_queued_bytes)].filter(Boolean).join(" and ") || "no limit"],
  ["Clients", [...account.users, ...account.local_users, ...account.networks].join(", ") || false],
  ["Options", account.declared && "are declared in the settings"],
  ["Priority", account.priority],
  ["Platform's addresses", account.senders?.length > 0 && account.senders.join(", ")],
  ["Reports", account.reports === "events" ? "events only" : "events and mail"],
  ["Suppressed, over SMTP", account.suppressed === "skip" ? "are skipped" : "are refused"],
  ["Complaints suppress", account.complaints === "all" ? "bulk and unmarked mail" : "bulk mail"],
  ["Pool", !session.caller.account && (account.pool ?? "the default")],
  ["Hard bounce rate", account.suppress_bad_mailboxes ? "are suppressed" : "are not suppressed"],
  ["Created", time(account.created)]]));

/**
 * The chart, where the bad results come from, and the latest of them.
 * @param {Owner} owner
 */
function mailCards({ view, account }) {
  const [totals, failures, origins] = [h("div"), h("div"), h("div.columns")];
  const traffic = trafficCard(view, { filter: { account }, range: "day", marks: () => false,
    above: totals, onData: ({ total }) => update(totals, tiles([
      ...["accepted", "delivered", "returned", "bounced", "complained", "suppressed"].map(kind =>
        ({ title: stateTitle(kind), value: count(total[kind]) })),
      { title: "Time to delivery, 95 %", value: span(total.delivery_p95_ms && total.delivery_p95_ms / 1000) }])) });
  let searchedFor = 0;
  const shown = view.every(SLOW_MS, async () => {
    const [domains, sites, streams, lists] = await Promise.all(["domain", "site", "stream", "list"].map(by =>
      view.get("/v1/stats", { account, by, since: WEEK, limit: PAGE_ROWS })));
    const hasBulk = streams.rows.some((/** @type {any} */ row) => row.name === "bulk" && row.answered);
    update(origins, domains.total.answered > 0 &&
      [originCard("By sender domain", "Domain", domains), originCard("By provider", "Provider", sites),
        hasBulk && [originCard("By stream", "Stream", streams), originCard("By list", "List", lists)]]);
    // A search costs more than a count, so it runs only when there is something new to find.
    const failed = domains.total.returned + domains.total.bounced + domains.total.complained;
    if (failed === searchedFor) return;
    const query = { account, outcome: FAILURES, since: WEEK };
    const found = await view.get("/v1/search", { ...query, limit: FAILURES_SHOWN }).catch(refusal => {
      // The history is switched off.
      if (refusal.status !== 409) throw refusal;
    });
    searchedFor = failed;
    update(failures, found && failuresCard(found.rows, url(["messages"], query)));
  });
  return { cards: [failures, traffic, origins], shown };
}

/** @param {string} title @param {string} column @param {any} stats */
function originCard(title, column, stats) {
  /** @type {any[]} */
  const rows = stats.rows.filter((/** @type {any} */ row) => row.answered || row.bad_mailboxes);
  rows.sort((a, b) => b.bad_mailboxes + b.complained - a.bad_mailboxes - a.complained);
  return card({ title, hint: "The last 7 days, the most failures first" }, table([
    // A route's site is named by its protocol, its host and its options.
    { title: column, kind: "senders-name", cell: row => row.name.replace(/^(?:smtps?|lmtp):|;.*$/g, "") },
    { title: "Delivered", kind: "number", cell: row => count(row.delivered) },
    { title: "Hard bounce rate", kind: "number", cell: row => percent(row.bad_mailbox_rate) },
    { title: "Complaints", kind: "number", cell: row => count(row.complained) },
  ], rows.slice(0, NAMES_SHOWN)));
}

/** @param {any[]} rows @param {string} all */
const failuresCard = (rows, all) => card(
  { id: "failures", title: "Latest failures", actions: link(all, "All failures") }, table([
    { title: "Recipient", kind: "text", cell: event => event.id
      ? link(url(["messages", event.id]), event.to ?? "unknown") : event.to ?? "unknown" },
    { title: "Outcome", cell: event => stateBadge(event.event) },
    { title: "Time", kind: "tight", cell: event => time(event.time) },
    { title: "From", kind: "text", cell: event =>
      [event.from, event.list && h("small.quiet.senders-below", `list ${event.list}`)] },
    { title: "Reply", kind: "text", cell: ({ smtp, reason }) =>
      [smtp?.code, smtp?.enhanced, smtp?.text].filter(Boolean).join(" ") || reason },
  ], rows.map(row => row.event), { empty: "No failures among the most recent mail." }));
