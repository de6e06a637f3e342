// The addresses that get no mail: one account's list, or all lists.

import { may, post } from "../core/api.js";
import { dialog } from "../core/dialog.js";
import { fill, h, update } from "../core/dom.js";
import { counted, operand, shellWord, time } from "../core/format.js";
import { badge, button, card, field, form, link, notice, table, toast } from "../core/parts.js";
import { go, url } from "../core/view.js";
import { PAGE_ROWS, SLOW_MS, about, pager, words } from "./owner.js";

/** @typedef {import("./owner.js").Owner} Owner */

const CAUSES = ["bounce", "complaint", "unsubscribe", "manual", "import"];
/** With a filter, a page may be empty before the end. So many are read before asking to go on. */
const EMPTY_PAGES_MAX = 5;

/** @param {Owner} owner */
export function showSuppressions(owner) {
  const { view, listed: account } = owner;
  const { address, cause, list: mailList } = view.query;
  const isFiltered = Boolean(address || cause || mailList);
  const list = h("div.stack");
  const filter = form(given => go(view.urlWith({ address: null, cause: null, list: null, after: null, ...given })),
    field("Address", "address", { type: "search", value: address, wide: true, placeholder: "jo@example.org" }),
    field("Cause", "cause", { options: [["", "any"], ...CAUSES], value: cause }),
    field("List", "list", { value: mailList, placeholder: "any" }), h("button", "Find"));
  fill(view.root, owner.top(), card({ title: "Suppressions",
    hint: account ? "These addresses get no mail from the account."
      : owner.isPlatform ? "Each entry stops the mail of its account."
        : "An entry with an account stops that account's mail. The others are on the operator's list.",
    actions: owner.mayChange && !owner.isPlatform && button("Add addresses", () => add(owner), "main") }, filter, list));
  return view.every(SLOW_MS, async () => {
    let page = { next: view.query.after, suppressions: [], account_suppressions: [], total: 0, enabled: true };
    for (let turn = 0; turn < EMPTY_PAGES_MAX; turn++) {
      page = await view.get("/v1/suppressions",
        { account, address, cause, list: mailList, after: page.next, limit: PAGE_ROWS });
      if (page.suppressions.length || page.account_suppressions.length || !page.next) break;
    }
    const none = page.next ? "No matches so far. The search continues on the next page."
      : address ? `${address} is not on ${account ? "this" : "any"} list.` : isFiltered ? "No entry matches." : "The list is empty.";
    update(list,
      h("div", !page.enabled && notice("info",
        "Entries for all mail have no effect, since suppression.enabled is off. All others apply.")),
      entriesTable(owner, [...page.suppressions, ...page.account_suppressions], none),
      pager(view, page.next, page.total > 0
        && `${counted(page.total, "entry", "entries")} ${account ? "in all" : "without an account"}`));
  });
}

/** @param {any} entry */
function stoppedMail({ list, from_hash: fromHash }) {
  if (fromHash) return "mailings, and bulk mail with the same From";
  return list === null ? "all mail" : list === "**" ? "bulk and unmarked" : list === "*" ? "bulk mail" : `list ${list}`;
}

/** @param {Owner} owner @param {any[]} entries @param {string} empty */
const entriesTable = (owner, entries, empty) => table([
  { title: "Address", cell: ({ address, account = owner.listed }) =>
    link(url(["messages"], { q: address, account }), address) },
  ...owner.accountColumn(entries),
  { title: "Cause", cell: ({ cause }) =>
    badge(cause, cause === "complaint" ? "bad" : cause === "bounce" ? "warn" : "plain") },
  { title: "Stops", kind: "text", cell: stoppedMail },
  { title: "Since", kind: "tight", cell: ({ since }) => time(since) },
  { title: "Reason", kind: "text", cell: ({ reason }) => reason },
  { title: "", kind: "actions", cell: entry =>
    (owner.mayChange || entry.cause === "bounce" && may("lift_bounces") && !may("operate_account")) &&
    about(button("Remove", () => remove(owner.of(entry), entry), "small"), entry.address) },
], entries, { empty });

/** @param {Owner} owner */
async function add({ view, account }) {
  const added = await dialog({ title: "Suppress addresses", verb: "Add",
    body: [h("label.field", h("span", "Addresses, one on each line"),
      h("textarea", { name: "addresses", rows: 4, required: true, spellcheck: "false" })),
    field("Reason", "reason"), field("Only for this list", "list", { hint: "Leave it empty for all mail, or enter * "
      + "for all bulk mail." })],
    act: ({ addresses, reason, list }) =>
      post("/v1/suppressions/add", { account, addresses: words(addresses), reason, list }) });
  if (!added) return;
  toast(`${counted(added.changed, "address", "addresses")} added`);
  await view.refresh();
}

/** @param {Owner} owner @param {any} entry */
async function remove({ view, account, option }, { address, cause, list }) {
  const isWish = cause === "complaint" || cause === "unsubscribe";
  const removed = await dialog({ title: `Allow mail to ${address}?`, verb: "Remove", danger: isWish,
    body: h("p", isWish ? "This recipient has asked to receive no more mail. Continue only if they have asked to "
      + "receive mail again."
      : list === "*" ? "This also removes the address's complaints about bulk mail. Its other entries stay."
        : "Other entries for this address stay."),
    command: `posthouse suppress remove${option}${list ? ` --list=${shellWord(list)}` : ""} ${operand(address)}`,
    act: () => post("/v1/suppressions/remove", { account, addresses: [address], list: list ?? undefined }) });
  if (removed) await view.refresh();
}
