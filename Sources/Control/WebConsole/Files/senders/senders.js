// The section Senders: finds out whose data a URL names, and which page of it.
//
// An account's pages have the same URLs for the operator and for the account's own key.

import { actFor, isWholePlatform, session } from "../core/api.js";
import { fill } from "../core/dom.js";
import { card, empty, heading, link } from "../core/parts.js";
import { url } from "../core/view.js";
import { showAccount } from "./account.js";
import { showDomain, showDomains } from "./domains.js";
import { showKeys } from "./keys.js";
import { Owner, seesAccounts } from "./owner.js";
import { showSuppressions } from "./suppressions.js";
import { showWebhook, showWebhooks } from "./webhooks.js";

export const style = "senders/senders.css";

/** @param {import("../core/view.js").View} view */
export async function show(view) {
  const own = session.caller.account;
  const named = view.path[0] === "account" ? view.path[1]?.toLowerCase() : undefined;
  const first = session.caller.test ? "domains" : seesAccounts() ? "" : "suppressions";
  const [page = first, item] = view.path.slice(named ? 2 : 0);
  /** @param {string} title @param {string} text */
  const refuse = (title, text) =>
    fill(view.root, heading(title), card("", empty(text, link(url(["senders"]), "Go to Senders"))));
  if (isWholePlatform() && named && named !== own) return actFor(named);
  if (own && named && named !== own) return refuse("Senders", `Your API key sees only the account ${own}. `);
  const owner = new Owner(view, named ?? own ?? undefined, page);
  switch (page) {
    case "domains": return item ? showDomain(owner, item) : showDomains(owner);
    case "webhooks": return item ? showWebhook(owner, item) : showWebhooks(owner);
    case "keys": return showKeys(owner);
    case "suppressions": return showSuppressions(owner);
    case "users": return owner.hasUsers ? (await import("../operator/users.js")).showUsers(owner)
      : refuse("No such page", "");
    case "": break;
    default: return refuse("No such page", "");
  }
  // The port for applications does not serve this file.
  const operator = own ? undefined : await import("../operator/accounts.js");
  return owner.account ? showAccount(owner, operator?.accountActions) : operator?.showAccounts(owner);
}
