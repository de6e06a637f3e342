// Keys: an account's, or the operators'.

import { may, path, post, request, session } from "../core/api.js";
import { dialog } from "../core/dialog.js";
import { fill, h, update } from "../core/dom.js";
import { shellWord, time } from "../core/format.js";
import {
  badge, button, card, copyable, empty, facts, field, notice, stateBadge, table, toast,
} from "../core/parts.js";
import { SLOW_MS, about, pager } from "./owner.js";

/** @typedef {import("./owner.js").Owner} Owner */

/** An account has no more, so one page has all its keys. */
const PAGE_KEYS = 100;
const DAY_MS = 86400000;
/** @type {[string, string][]} */
const ACCOUNT_ROLES = [["send", "send: sends mail"], ["manage", "manage: manages the account"],
  ["support", "support: finds, reads and resends its mail"]];
/** @type {[string, string][]} */
const OPERATOR_ROLES = [["read", "read: sees everything except the content of mail"],
  ["operate", "operate: also acts on mail and providers"], ["admin", "admin: everything"],
  ["support", "support: finds, reads and resends mail"], ["platform", "platform: creates and manages its own accounts"],
  ["metrics", "metrics: only metrics"]];
/** @type {[string, string][]} */
const LIFETIMES = [["", "never"], ["1", "in a day"], ["30", "in 30 days"], ["90", "in 90 days"],
  ["365", "in a year"]];

/** @param {Owner} owner */
export function showKeys(owner) {
  const { view, account } = owner;
  if (!may("manage_keys")) {
    return fill(view.root, owner.top(), card("", empty("Only the role admin may see API keys.")));
  }
  const list = h("div.stack");
  fill(view.root, owner.top(), card({ title: "API keys",
    hint: account ? "For HTTP, SMTP and Amazon's SDKs." : "A key without an account belongs to an operator or a platform.",
    actions: !owner.isPlatform && button("Create an API key", () => create(owner), "main") }, list));
  return view.every(SLOW_MS, async () => {
    /** @type {{keys: any[], next: string | null}} */
    const { keys, next } = await view.get("/v1/keys",
      { account: owner.listed, after: view.query.after, limit: PAGE_KEYS });
    keys.sort((a, b) =>
      +(b.state === "active") - +(a.state === "active") || b.created.localeCompare(a.created));
    update(list, table([
      { title: "Name", cell: key => [key.name, " ", key.id === session.caller.key && badge("yours", "info"),
        h("small.quiet.mono.senders-below", key.id)] },
      ...owner.accountColumn(keys),
      { title: "Role", kind: "tight", cell: key => [key.role, " ", key.test && badge("test"),
        key.stream && badge(key.stream),
        key.networks?.length > 0 && h("small.quiet.mono.senders-below", key.networks.join(" "))] },
      { title: "State", cell: key => stateBadge(key.state) },
      { title: "Ends", kind: "tight", cell: key => key.revoked || key.expires
        ? time(key.revoked ?? key.expires) : "never" },
      { title: "Last used", kind: "tight",
        cell: key => key.last_used ? time(key.last_used) : h("span.quiet", "no recorded use") },
      { title: "Created", kind: "text", cell: key => [time(key.created), ` by ${key.created_by}`] },
      { title: "", kind: "actions", cell: key => key.state === "active" && !owner.isPlatform && (key.test || !session.caller.test)
        && [key.networks && key.id !== session.caller.key
          && about(button("Networks", () => limit(owner, key), "small"), key.name),
          about(button("Revoke", () => revoke(owner, key), "small.danger"), key.name)] },
    ], keys, { empty: "No API key yet." }), pager(view, next));
  });
}

/** @param {string} [text] networks, separated by commas or spaces */
const listed = text => text?.match(/[^\s,]+/g) ?? undefined;

/** @param {Owner} owner */
async function create({ view, account }) {
  const key = await dialog({ title: "Create an API key", verb: "Create the key",
    body: [field("Name", "name", { required: true, hint: "The person or application that uses the key." }),
      field("Role", "role", { options: account ? ACCOUNT_ROLES.filter(([role]) => role !== "support" || may("read_kept")) : OPERATOR_ROLES }),
      field("Expires", "days", { options: LIFETIMES }),
      field("Networks (optional)", "networks", { hint: "The key works only from these networks, such as 192.0.2.0/24." }),
      account && field("Stream", "stream",
        { options: [["", "Set by each message"], ["transactional", "Transactional"], ["bulk", "Bulk"]] }),
      account && !session.caller.test &&
        field("Test key: its mail has events, but is not sent", "test", { type: "checkbox" })],
    act: ({ name, role, days, test, stream, networks }) => post("/v1/keys", { name, role, account, stream,
      networks: listed(networks),
      test: test || session.caller.test ? true : undefined,
      expires_in_ms: days ? Number(days) * DAY_MS : undefined }) });
  if (!key) return;
  view.refresh();
  const sends = account && key.role !== "support";
  await dialog({ title: `The API key ${key.name}`, body: [
    notice("warn", "Copy it now. It is shown only once."),
    h("div.senders-record", facts([["Token", copyable(key.token)],
      ["SMTP user, or AWS access key", sends && copyable(key.id)],
      ["Password, or AWS secret", sends && copyable(key.secret)]]))] });
}

/** @param {Owner} owner @param {any} key */
async function limit({ view }, key) {
  const changed = await dialog({ title: `The networks of ${key.name}`, verb: "Save",
    body: field("Networks", "networks", { value: key.networks.join(" "),
      hint: "The key works only from these networks, such as 192.0.2.0/24. An empty field permits all networks." }),
    command: ({ networks }) => `posthouse key update ${shellWord(key.id)} ${
      listed(networks)?.map(one => `--network ${shellWord(one)}`).join(" ") ?? "--all-networks"}`,
    act: ({ networks }) => request("PATCH", path`/v1/keys/${key.id}`,
      { body: listed(networks) ? { networks: listed(networks) } : { all_networks: true } }) });
  if (!changed) return;
  if (changed.unconfirmed.length) {
    toast(`Saved. These nodes have not answered, and may still use the old networks: ${changed.unconfirmed.join(", ")}`,
      "warn");
  }
  await view.refresh();
}

/** @param {Owner} owner @param {any} key */
async function revoke({ view, account }, { id, name }) {
  const isOwn = id === session.caller.key;
  const holdMail = () => post("/v1/queue/hold",
    { filter: { user: id, account: account || undefined }, reason: "its API key is revoked" });
  const ended = await dialog({ title: `Revoke ${name}?`, verb: "Revoke", danger: true,
    body: [h("p", "Any client that uses this API key is refused from now on. This cannot be undone. ",
      isOwn && h("b", "You are signed in with it.")),
    h("p", "Keys that were created with this key stay active. If this key was stolen, ",
      "look for its id in the column Created, and revoke those keys too."),
    may("operate_account") && !session.caller.test
      && field("The key was stolen: hold its queued mail, and disable its webhooks", "hold", { type: "checkbox" })],
    command: ({ hold }) => `posthouse key revoke ${shellWord(id)}${hold ? " --hold" : ""}`,
    act: async ({ hold }) => {
      // A revoked key can no longer hold its own mail.
      if (hold && isOwn) await holdMail();
      const answer = await request("DELETE", path`/v1/keys/${id}`, { query: { stolen: hold ? true : null } });
      if (hold && !isOwn) await holdMail();
      return answer;
    } });
  if (!ended) return;
  if (ended.webhooks.length) await showWebhooksOf(name, id, ended.webhooks);
  if (ended.versions?.length) await showVersionsOf(name, id, ended.versions);
  if (ended.unconfirmed.length) {
    toast(`Revoked. These nodes have not answered, and may still accept it: ${ended.unconfirmed.join(", ")}`,
      "warn");
  }
  await view.refresh();
}

/**
 * The versions of the settings that a revoked key has stored.
 * @param {string} name @param {string} id @param {any[]} versions
 */
const showVersionsOf = (name, id, versions) => dialog({ title: `The settings of ${name}`, body: [
  notice("warn", "This key, or a key created with it, has changed the settings. These changes are not undone. ",
    "If the key was stolen, run ", h("code", `posthouse key revoke ${shellWord(id)} --created-keys --hold`),
    ", which lists them."),
  table([
    { title: "Version", kind: "tight", cell: one => `Version ${one.version}` },
    { title: "Change", kind: "text", cell: one => one.summary },
    { title: "Time", kind: "tight", cell: one => time(one.time) },
  ], versions)] });

/**
 * The webhooks that a revoked key has created or redirected.
 * @param {string} name @param {string} id @param {any[]} webhooks
 */
const showWebhooksOf = (name, id, webhooks) => dialog({ title: `The webhooks of ${name}`, body: [
  notice("warn", "This key, or a key created with it, has created or redirected these webhooks. ",
    webhooks[0].enabled ? ["They are still enabled. If the key was stolen, run ",
      h("code", `posthouse key revoke ${shellWord(id)} --hold`), "."]
      : "They are now disabled. Enable a webhook only if its owner confirms the whole URL."),
  table([
    { title: "Webhook", kind: "text", cell: one => [one.url, h("small.quiet.mono.senders-below", one.id)] },
    { title: "Account", cell: one => one.account },
    { title: "Evidence", cell: one => one.certain ? "in the audit log" : "the audit log is incomplete" },
  ], webhooks)] });
