// Whose domains, keys, webhooks or suppressions a page shows, and what these pages share.

import { isWholePlatform, may, session } from "../core/api.js";
import { h } from "../core/dom.js";
import { shellWord } from "../core/format.js";
import { heading, link, tabs } from "../core/parts.js";
import { url } from "../core/view.js";

/** @typedef {import("../core/dom.js").Child} Child */
/** @typedef {import("../core/view.js").View} View */

export const PAGE_ROWS = 50;
/** Between polls of what seldom changes. */
export const SLOW_MS = 60000;

/** Support staff and test keys see no account's limits and results. */
export const seesAccounts = () =>
  !session.caller.test && (session.caller.role !== "support" || may("read_cluster"));

export class Owner {
  /**
   * @param {View} view
   * @param {string | undefined} account none: the operator
   * @param {string} page the tab, as in the URL
   */
  constructor(view, account, page) {
    this.view = view;
    this.account = account;
    this.page = page;
    /** A platform owns only domains and webhooks. */
    this.isPlatform = Boolean(account?.startsWith("platform:"));
    /** Narrows a list to this owner. Without it, an operator or a platform gets all its accounts. */
    this.listed = isWholePlatform() ? undefined : account;
    /** Ends a command, so that it concerns this owner. */
    this.option = account && account !== session.caller.account ? ` --account ${shellWord(account)}` : "";
    /** The node lets a test key change nothing but test keys. */
    this.mayChange = may("operate_account") && !session.caller.test;
    /** SMTP users belong to the cluster, not to an account. */
    this.hasUsers = !account && may("read_cluster");
  }

  /** @param {...string} parts */
  url(...parts) {
    return url(["senders", ...this.account ? ["account", this.account] : [], ...parts.filter(Boolean)]);
  }

  /**
   * The owner of a row in a list of all accounts.
   * @param {{account?: string | null}} row
   */
  of({ account }) {
    return account ? new Owner(this.view, account, this.page) : this;
  }

  /**
   * The column that a list of all accounts has in addition.
   * @param {any[]} rows
   */
  accountColumn(rows) {
    return this.listed || !rows.some(row => row.account) ? []
      : [{ title: "Account", cell: (/** @type {any} */ row) => row.account && link(this.of(row).url(this.page), row.account) }];
  }

  /** @returns {[string, string][]} */
  get above() {
    return this.account && !session.caller.account ? [["Senders", url(["senders"])]] : [];
  }

  /**
   * The heading and the tabs.
   * @param {{beside?: Child, actions?: Child, pages?: string[]}} options
   */
  top({ beside, actions, pages = ["domains", "keys", "users", "webhooks", "suppressions"] } = {}) {
    /** @param {string} page */
    const title = page =>
      page === "keys" ? "API keys" : page === "users" ? "SMTP users"
        : page ? page[0].toUpperCase() + page.slice(1) : this.account ? "Results" : "Accounts";
    const hasLists = !this.isPlatform || !this.listed;
    /** @type {Record<string, boolean | undefined>} */
    const isShown = { "": seesAccounts(), keys: may("manage_keys") && hasLists,
      webhooks: !session.caller.test, suppressions: hasLists && !session.caller.test, users: this.hasUsers };
    const shown = ["", ...pages].filter(page => isShown[page] ?? true);
    const bar = tabs(shown.map(page => [title(page), this.url(page)]), title(this.page));
    bar.classList.add("senders-tabs");
    return [heading(this.account ?? "Senders", { above: this.above, beside, actions }), bar];
  }

  /**
   * The heading of one domain or webhook.
   * @param {string} title
   * @param {{beside?: Child, below?: Child, actions?: Child}} options
   */
  itemTop(title, options = {}) {
    /** @type {[string, string][]} */
    const above = [...this.above, [this.account ?? "Senders", this.url()],
      [this.page === "domains" ? "Domains" : "Webhooks", this.url(this.page)]];
    return heading(title, { above, ...options });
  }
}

/**
 * Links to other pages of a list. The cursor is in the URL, so Back leads to the page before.
 * @param {View} view
 * @param {string | null} next
 * @param {Child} [text]
 */
export const pager = (view, next, text) => Boolean(text || next || view.query.after) &&
  h("nav.row.senders-pager", { "aria-label": "Pages of the list" }, h("span.quiet", text),
    view.query.after && h("a.button.small", { href: view.urlWith({ after: null }) }, "First page"),
    next && h("a.button.small", { href: view.urlWith({ after: next }) }, "Next page"));

/**
 * The words of a field that takes several.
 */
export const words = (text = "") => text.split(/[\s,;]+/).filter(Boolean);

/**
 * Names a row's button for a screen reader, and for `update`.
 * @param {HTMLElement} control
 * @param {string} subject
 */
export const about = (control, subject) =>
  Object.assign(control, { ariaLabel: h("span", control.textContent, " ", subject).textContent });
