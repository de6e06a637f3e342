// Webhooks: their state, their last attempts, a test and a replay.

import { may, path, post, request } from "../core/api.js";
import { dialog } from "../core/dialog.js";
import { fill, h, update } from "../core/dom.js";
import { count, shellWord, stateWord, time } from "../core/format.js";
import {
  badge, button, card, copyable, facts, field, notice, stateBadge, table, toast,
} from "../core/parts.js";
import { go, url } from "../core/view.js";
import { PAGE_ROWS, SLOW_MS, pager, words } from "./owner.js";

/** @typedef {import("./owner.js").Owner} Owner */

const PAUSE_MS = 10000;
const KINDS = ["accepted", "delivered", "deferred", "returned", "expired", "bounced", "complained",
  "unsubscribed", "suppressed", "held", "released", "dropped", "refused", "domain_verified", "domain_lost",
  "account_paused"];
/** @type {[string, string][]} */
const FORMATS = [["posthouse", "Posthouse"], ["ses", "Amazon SES"], ["postmark", "Postmark"]];
/** Member, title and hint. */
const FILTERS = [["tags", "Tags", "NAME or NAME=VALUE"], ["lists", "Lists", ""],
  ["streams", "Streams", "transactional, bulk or test"], ["domains", "Sender domains", ""]];

/** @param {any} webhook */
const kindsText = webhook => webhook.events.map(stateWord).join(", ") || "the default events";
/** @param {any} webhook */
const placeOf = ({ account, id }) => url(["senders", ...account ? ["account", account] : [], "webhooks", id]);

/** @param {Owner} owner */
export function showWebhooks(owner) {
  const { view, account } = owner;
  const list = h("div.stack");
  fill(view.root, owner.top(), card({ title: "Webhooks",
    hint: owner.isPlatform ? "The platform's own webhooks receive the events of all the platform's accounts."
      : account ? "Webhooks post the account's events to an application."
      : "These are the webhooks of all accounts, and those for all mail.",
    actions: account && owner.mayChange && button("Add a webhook", () => create(owner), "main") }, list));
  return view.every(SLOW_MS, async () => {
    const { webhooks, next } =
      await view.get("/v1/webhooks", { account: owner.listed, after: view.query.after, limit: PAGE_ROWS });
    update(list, table([
      { title: "URL", kind: "text", cell: one =>
        [one.url, one.description && h("small.quiet.senders-below", one.description)] },
      ...owner.listed ? [] : [{ title: "Account", cell: (/** @type {any} */ one) => one.account || "(all mail)" }],
      { title: "State", cell: one => stateBadge(one.state) },
      { title: "Events", cell: kindsText },
      { title: "Last failure", kind: "text", cell: one => one.failure },
    ], webhooks, { href: placeOf, empty: "No webhook yet." }), pager(view, next));
  });
}

/**
 * Asks for a webhook's members, and gives them to `store`.
 * @param {string} title
 * @param {any} old
 * @param {(members: Record<string, unknown>) => unknown} store
 */
function edit(title, old, store) {
  /** @type {string[]} */
  const chosen = old.events ?? [];
  const kinds = [...new Set([...KINDS, ...chosen])];
  /** @param {string} name */
  const joined = name => (old[name] ?? []).join(", ");
  return dialog({ title, verb: "Save",
    body: [field("URL", "url", { required: true, value: old.url, placeholder: "https://shop.example/mail",
      hint: "For Basic authentication, put USER:PASSWORD@ before the host. They are not shown again." }),
      old.has_basic_auth && field("Remove the user and password", "anonymous", { type: "checkbox" }),
      field("Format", "format", { options: FORMATS, value: old.format }),
      field("Description", "description", { value: old.description }),
      h("fieldset.senders-kinds", h("legend.quiet", "Events (select none for the default events)"), kinds.map(kind =>
        field(stateWord(kind), `kind-${kind}`, { type: "checkbox", checked: chosen.includes(kind) }))),
      h("details", { open: FILTERS.some(([name]) => joined(name)) }, h("summary", "Only some mail"),
        FILTERS.map(([name, label, hint]) => field(label, name, { value: joined(name), hint })))],
    // Some roles see only the start of the URL, so an unchanged URL is not sent back.
    act: given => store({ url: given.url === old.url ? undefined : given.url,
      description: given.description ?? "", format: given.format,
      ...given.anonymous ? { basic_auth: "" } : {},
      // In a request, "bounced" would select the hard bounces too.
      events: kinds.filter(kind => given[`kind-${kind}`]).map(kind => kind === "bounced" ? "late_bounce" : kind),
      // A tag's value may have blanks and commas, so a filter that is not edited is not read again.
      ...Object.fromEntries(FILTERS.filter(([name]) => (given[name] ?? "") !== joined(name))
        .map(([name]) => [name, name === "tags"
          ? (given.tags ?? "").split(/\s*,\s*/).filter(Boolean) : words(given[name])])) }) });
}

/** @param {any} webhook */
const showSecret = ({ secret }) => dialog({ title: "The webhook's secret", body: [
  notice("warn", "Copy it now. It is shown only once."), copyable(secret),
  h("p.quiet", "Your application verifies each request with it, as Standard Webhooks describes.")] });

/** @param {Owner} owner */
async function create({ view, account }) {
  const made = await edit("Add a webhook", {}, members => post("/v1/webhooks", { account, ...members }));
  if (!made) return;
  await showSecret(made);
  if (!view.signal.aborted) go(placeOf(made));
}

/** @param {Owner} owner @param {string} id */
export function showWebhook(owner, id) {
  const { view } = owner;
  const target = path`/v1/webhooks/${id}`;
  const content = h("div.stack", owner.itemTop("Webhook"));
  fill(view.root, content);
  return view.every(PAUSE_MS, async () => {
    const webhook = await view.get(target);
    if (webhook.account !== (owner.account ?? "")) return location.replace(placeOf(webhook));
    const { attempts, complete } = await view.get(`${target}/attempts`);
    const last = attempts.find((/** @type {any} */ one) => !one.test);
    const refused = last && !last.confirmed && !webhook.skipped.includes(last.event_id) && last.event_id;
    const acts = owner.mayChange && (webhook.account || may("administer"))
      ? actions(owner, webhook, target) : undefined;
    update(content,
      owner.itemTop("Webhook", { beside: stateBadge(webhook.state), below: webhook.url, actions: acts?.top }),
      h("div.stack", standing(webhook, acts && [acts.enable, " ", refused && acts.skip(refused)])),
      card({ id: "attempts", title: "Last attempts",
        hint: !complete && "A node has not answered, so some may be missing." }, attemptsTable(attempts)),
      card({ id: "members", title: "Settings", actions: acts?.settings }, facts([
        ["Id", h("code", webhook.id)], ["Name in the settings", webhook.name],
        ["Description", webhook.description], ["Events", kindsText(webhook)],
        ...FILTERS.map(([name, title]) => /** @type {[string, string]} */ ([title, webhook[name].join(", ")])),
        ["Format", new Map(FORMATS).get(webhook.format)], ["Authentication", webhook.has_basic_auth ? "Basic" : ""],
        ["Skipped events", webhook.skipped.join(", ")],
        ["The old secret is valid until", webhook.old_secret_until && time(webhook.old_secret_until)],
        ["Created", time(webhook.created)]])));
  });
}

/** @param {any} webhook @param {any[]} [remedies] */
function standing({ state, failure, failing_since: since, waiting_since: waiting, lost_until: lost }, remedies) {
  const text = {
    failing: [h("b", "Failing"), since && [" since ", time(since)], `: ${failure}`],
    gone: [h("b", "Gone"), ": the endpoint has answered 410, so nothing more is sent."],
    disabled: [h("b", "Disabled"), ": its events wait."],
  }[String(state)];
  return [text && notice(state === "disabled" ? "info" : "bad", h("div.senders-lines", h("p", text),
    waiting && h("p", "The oldest pending event is from ", time(waiting), "."), remedies && h("p", remedies))),
  lost && notice("warn", "Events before ", time(lost), " may have left the history before they were sent.")];
}

/** @param {any[]} attempts */
const attemptsTable = attempts => table([
  { title: "Time", kind: "tight", cell: one => [time(one.time), " ", one.test && badge("test")] },
  { title: "Result", cell: one => badge(one.status ?? "no answer", one.confirmed ? "good" : "bad") },
  { title: "Events", kind: "number", cell: one => count(one.events) },
  { title: "Took", kind: "number", cell: one => `${count(one.duration_ms)} ms` },
  { title: "Answer", kind: "text", cell: one => one.answer ? h("code", one.answer) : one.failure },
], attempts, { empty: "No attempts since the nodes were started." });

/**
 * `datetime-local` has the browser's time zone.
 * @param {number} when
 */
const localTime = when =>
  new Date(when - new Date(when).getTimezoneOffset() * 60000).toISOString().slice(0, 16);

/** @param {Owner} owner @param {any} webhook @param {string} target */
function actions(owner, { id, name, state }, target) {
  const { view } = owner;
  /** @param {Record<string, unknown>} body */
  const patch = body => request("PATCH", target, { body });
  /** @param {() => Promise<unknown>} act */
  const shown = act => async () => await act() && view.refresh();
  const test = async () => {
    const { confirmed, status, failure } = await post(`${target}/test`);
    toast(confirmed ? `The endpoint has answered ${status}.` : `The test has failed: ${failure}`,
      confirmed ? "good" : "bad");
    return true;
  };
  const replay = () => dialog({ title: "Send events again", verb: "Replay",
    body: field("Start time", "since", { type: "datetime-local", required: true,
      value: localTime(Date.now() - 3600000),
      hint: "The time is in your time zone. Replayed events keep their ids, and are sent before newer events." }),
    act: async ({ since }) => {
      await post(`${target}/replay`, { since: new Date(since).toISOString() });
      toast("The replay has begun.");
    } });
  const rotate = async () => {
    const rotated = await dialog({ title: "Create a new secret?", verb: "Create a secret",
      body: field("Also sign with the old secret", "overlap", { options:
        [["86400000", "for a day"], ["604800000", "for a week"], ["0", "no longer: it has leaked"]] }),
      act: ({ overlap }) => post(`${target}/rotate`, { overlap_ms: Number(overlap) }) });
    if (rotated) await showSecret(rotated);
    return rotated;
  };
  const remove = async () => await dialog({ title: "Delete this webhook?", verb: "Delete", danger: true,
    body: h("p", "Pending events are not sent. This cannot be undone."),
    command: `posthouse webhook delete ${shellWord(id)}`,
    act: () => request("DELETE", target) }) && go(owner.url("webhooks"));
  /** @param {string} event */
  const skip = event => button("Skip this event", shown(() => dialog({ title: "Skip the event?", verb: "Skip",
    body: h("p", "The endpoint does not get ", h("code", event), ", and later events are sent as usual. A replay sends "
      + "the skipped event again."),
    command: `posthouse webhook skip ${shellWord(id)} ${shellWord(event)}`,
    act: () => post(`${target}/skip`, { event_id: event }) })), "small");
  return {
    skip,
    top: [button("Send a test", shown(test), "main"), button("Replay", shown(replay))],
    enable: button(state === "failing" ? "Retry now" : "Enable", shown(() => patch({ enabled: true })), "small"),
    settings: [
      !name && button("Change", shown(async () => edit("Change the webhook", await view.get(target), patch)), "small"),
      !name && button("New secret", shown(rotate), "small"),
      ["active", "failing"].includes(state) && button("Disable", shown(() => patch({ enabled: false })), "small"),
      button("Delete", remove, "small.danger")],
  };
}
