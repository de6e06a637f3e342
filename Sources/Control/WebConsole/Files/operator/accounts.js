// The list of accounts, and what only operators may do to one.

import { may, path, post, request } from "../core/api.js";
import { dialog } from "../core/dialog.js";
import { fill, h, update } from "../core/dom.js";
import { count, counted, shellWord } from "../core/format.js";
import { button, card, field, form, table } from "../core/parts.js";
import { go, url } from "../core/view.js";
import { accountBadges, shareCell } from "../senders/account.js";
import { PAGE_ROWS, SLOW_MS, pager } from "../senders/owner.js";

/** @typedef {import("../senders/owner.js").Owner} Owner */

/** @param {string} name */
const placeOf = name => url(["senders", "account", name]);

/** @param {Owner} owner */
export function showAccounts(owner) {
  const { view } = owner;
  const { q, state, sort = "worst", after } = view.query;
  const list = h("div.stack");
  const filter = form(given => go(url(["senders"], given)), { role: "search", "aria-label": "Accounts" },
    field("Name or domain", "q", { type: "search", value: q, wide: true }),
    field("State", "state", { value: state, options: [["", "any"], "reported", "paused", "active"] }),
    field("Order", "sort", { value: sort,
      options: [["worst", "worst first"], ["queued", "most queued"], ["name", "by name"]] }),
    h("button", "Find"));
  fill(view.root,
    owner.top({ actions: may("administer") && button("Add an account", create, "main") }),
    card({ id: "accounts" }, filter, list));
  return view.every(SLOW_MS, async () => {
    const page = await view.get("/v1/accounts", { search: q, state, sort, after, limit: PAGE_ROWS });
    update(list, table([
      { title: "Account", cell: one => one.name },
      { title: "State", cell: accountBadges },
      { title: "Hard bounce rate", cell: one => shareCell(one.results.bad_mailboxes) },
      { title: "Complaints", cell: one => shareCell(one.results.complaints) },
      { title: "Queued", kind: sort === "queued" ? "number" : "number optional", cell: one => count(one.queued_messages) },
    ], page.accounts, { href: (/** @type {any} */ one) => placeOf(one.name),
      empty: q || state ? "No account matches."
        : "No account yet. An account gives a customer its own API keys, domains and limits." }),
    pager(view, page.next, page.total > 0 && counted(page.total, "account")));
  });
}

async function create() {
  const made = await dialog({ title: "Add an account", verb: "Add",
    body: [field("Name", "name", { required: true, hint: "1 to 63 characters: a-z, 0-9, -, _ and ." }),
      field("If a deleted account of this name has left a suppression list", "keep",
        { options: [["", "do not add the account"], ["true", "take it over"], ["false", "delete it"]] })],
    act: ({ name, keep }) => post("/v1/accounts", { name, keep_suppressions: keep && keep === "true" }) });
  if (made) go(placeOf(made.name));
}

/**
 * The buttons of an account's page.
 * @param {Owner} owner
 * @param {any} account
 */
export function accountActions({ view }, { name, state, declared }) {
  if (!may("operate_cluster") || state === "deleting") return null;
  const [target, word] = [path`/v1/accounts/${name}`, shellWord(name)];
  /**
   * Each dialog gets the account as it is now.
   * @param {(account: any) => Promise<unknown>} ask
   */
  const shown = ask => async () => await ask(await view.get(target)) && view.refresh();
  const pause = () => dialog({ title: `Pause ${name}?`, verb: "Pause",
    body: [h("p", "The account's queued and new mail is held until you resume the account. No mail is lost unless it "
      + "expires."),
      field("Reason", "reason", { hint: "The account's users can read the reason." })],
    command: ({ reason }) => `posthouse account pause ${word}${reason ? ` --reason=${shellWord(reason)}` : ""}`,
    act: ({ reason }) => post(`${target}/pause`, { reason }) });
  /** @param {any} account */
  const resume = ({ queued_messages: queued }) => dialog({ title: `Resume ${name}?`, verb: "Resume",
    body: h("p", `This releases ${counted(queued, "queued message")}. The account's bounce and complaint rates are `
      + "reset."),
    command: `posthouse account resume ${word}`, act: () => post(`${target}/resume`) });
  const remove = async () => await askToDelete(await view.get(target), target) && go(url(["senders"]));
  return [
    state === "paused" ? button("Resume", shown(resume), "main") : button("Pause", shown(pause)),
    !declared && button("Change limits", shown(account => askForLimits(account, target))),
    !declared && may("administer") && button("Delete", remove, "danger")];
}

/** @param {any} account @param {string} target */
function askForLimits(account, target) {
  /** @param {string} label @param {string} name */
  const quota = (label, name) => field(label, name, { type: "number", min: 1, required: account[name] !== null,
    value: account[name] });
  /**
   * A quota that is sent no longer follows the default.
   * @param {any} given
   * @param {string} name
   */
  const changed = (given, name) => !given[name] || Number(given[name]) === account[name]
    ? undefined : Number(given[name]);
  return dialog({ title: `Limits of ${account.name}`, verb: "Save", body: [
    field("Rate", "rate", { value: account.rate, hint: "Recipients, such as 50000/h. Leave it empty for no limit." }),
    h("div.fields", quota("Queued messages", "max_queued_messages"), quota("Queued bytes", "max_queued_bytes")),
    h("div.fields", field("Priority", "priority", { value: account.priority, options: ["high", "normal", "low"] }),
      field("Pool", "pool", { value: account.pool, placeholder: "the default" })),
    field("Bounces and delays", "reports", { value: account.reports,
      options: [["mail", "Events and mail"], ["events", "Events only"]] }),
    field("A suppressed recipient, over SMTP", "suppressed", { value: account.suppressed,
      options: [["refuse", "Is refused"], ["skip", "Is skipped"]] }),
    field("Complaints suppress", "complaints", { value: account.complaints,
      options: [["bulk", "Bulk mail"], ["all", "Bulk and unmarked mail"]] })],
  act: given => request("PATCH", target, { body: {
    rate: given.rate ?? "", pool: given.pool ?? "", priority: given.priority,
    reports: given.reports, suppressed: given.suppressed, complaints: given.complaints,
    max_queued_messages: changed(given, "max_queued_messages"),
    max_queued_bytes: changed(given, "max_queued_bytes") } }) });
}

/** @param {any} account @param {string} target */
const askToDelete = ({ name, queued_messages: queued }, target) => dialog({
  title: `Delete ${name}?`, verb: "Delete", danger: true,
  body: [h("p", "The account's API keys, domains and webhooks are deleted too. This cannot be undone."),
    field("Type the account's name", "name", { required: true, pattern: name.replace(/\./g, "\\.") }),
    field("Its suppression list", "keep", { options: [["", "delete it if it has only bounces"], ["true", "keep it"],
      ["false", "delete it, with its unsubscribes and complaints"]] }),
    queued > 0 && field(`Drop its ${counted(queued, "queued message")}`, "drop", { type: "checkbox" })],
  command: ({ keep }) => `posthouse account delete ${shellWord(name)}`
    + (keep ? ` --${keep === "true" ? "" : "no-"}keep-suppressions` : ""),
  act: ({ drop, keep }) => request("DELETE", target,
    { query: { drop_mail: Boolean(drop), keep_suppressions: keep } }) });
