// The parts that views are made of. Their looks are in parts.css.

import { h, svg, values, visible } from "./dom.js";
import { stateTone, stateWord } from "./format.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {import("./dom.js").Attributes} Attributes */
/** @typedef {import("./format.js").Tone} Tone */

/** Paths in a square of 24. */
const ICONS = {
  overview: "M3 12h4l3-8 4 16 3-8h4",
  providers: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18M3 12h18M12 3c5 5 5 13 0 18M12 3c-5 5-5 13 0 18",
  messages: "M3 6h18v13H3zM3 7l9 7 9-7",
  senders: "M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8M4 21c0-8 16-8 16 0",
  cluster: "M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01",
  search: "M11 4a7 7 0 1 0 0 14 7 7 0 0 0 0-14M16 16l5 5",
  copy: "M9 9h11v11H9zM15 5V4H4v11h1",
  good: "M5 13l5 5L19 7",
  warn: "M12 6v8M12 18h.01",
  bad: "M7 7l10 10M17 7 7 17",
  info: "M12 11v7M12 6h.01",
  plain: "M7 12h10",
};

/** @param {keyof typeof ICONS} name */
export const icon = name =>
  svg("svg.icon", { viewBox: "0 0 24 24", "aria-hidden": true }, svg("path", { d: ICONS[name] }));

/** @param {string} href @param {...Child} children */
export const link = (href, ...children) => h("a", { href }, children);

/**
 * The top of a view. It also names the browser's tab.
 * @param {string} title
 * @param {{above?: [string, string][], beside?: Child, below?: Child, actions?: Child}} options
 *   `above` has the [title, URL] of the views that lead here
 */
export function heading(title, { above = [], beside, below, actions } = {}) {
  document.title = `${visible(title)} · Posthouse`;
  return h("header.heading",
    h("div",
      above.length > 0 && h("nav.crumbs", { "aria-label": "Breadcrumb" },
        above.map(([name, href]) => link(href, name))),
      h("div.row", h("h1", title), beside), below ? h("p.quiet", below) : null),
    actions ? h("div.row", actions) : null);
}

/**
 * @param {string | {title?: Child, hint?: Child, actions?: Child, id?: string}} head
 * @param {...Child} children
 */
export function card(head, ...children) {
  const { title, hint, actions, id } = typeof head === "string" ? { title: head, hint: null,
    actions: null, id: null } : head;
  return h("section.card", { id },
    Boolean(title || actions) && h("header",
      h("div", h("h2", title), hint ? h("p.quiet", hint) : null),
      actions ? h("div.row", actions) : null),
    children);
}

/**
 * On a phone, each row becomes a card that has its first cell as the title.
 * @template Row
 * @param {{title: string, cell: (row: Row) => Child, kind?: string}[]} columns `kind` has classes:
 *   `number`; `text` for a long one; `tight` for one that must not wrap; `actions`; `optional` for
 *   one that a phone leaves out
 * @param {Row[]} rows
 * @param {{empty?: Child, href?: (row: Row) => string}} options `href` makes the first cell a
 *   link, and the whole row follow it
 */
export function table(columns, rows, { empty: nothing = "Nothing here.", href } = {}) {
  if (!rows.length) return empty(nothing);
  /** @param {Row} row */
  const line = row => h(href ? "tr.leads" : "tr", { onclick: href && follow },
    columns.map(({ title, cell, kind }, at) => {
      const content = h("div", href && at === 0 ? link(href(row), cell(row)) : cell(row));
      return h("td", { class: kind, "data-title": title }, content.hasChildNodes() && content);
    }));
  return h("div.table", h("table",
    h("thead", h("tr", columns.map(({ title, kind }) => h("th", { scope: "col", class: kind }, title)))),
    h("tbody", rows.map(line))));
}

/** @param {MouseEvent} event */
function follow({ target, currentTarget }) {
  if (!(target instanceof Element && currentTarget instanceof Element)) return;
  if (target.closest("a, button, input, summary") || String(getSelection())) return;
  currentTarget.querySelector("a")?.click();
}

/** @param {...Child} children */
export const empty = (...children) => h("p.empty", children);

/** @param {Child} text @param {Tone} [tone] */
export const badge = (text, tone = "plain") => h(`span.badge.${tone}`, text);

/**
 * A state or an event, in the console's word and colour for it.
 * Leased mail is "waiting" while its node holds it back, for example for a provider's rate.
 * @param {string} state @param {string} [cause]
 */
export const stateBadge = (state, cause = "sending") =>
  badge(state === "leased" && cause && cause !== "sending" ? "waiting" : stateWord(state), stateTone(state));

/** A command in a remedy ends at punctuation, or at a word with which the sentence continues. */
const COMMAND = /\b(posthouse .+?)(?=[;,)`]|$| \(| (?:and|as|for|on|there|with|cancels|checks|ends|prints|sends|shows|still)(?: |$))/;

/**
 * A remedy, with its commands set as code.
 * @param {string} remedy
 */
export const remedyText = remedy =>
  remedy.split(COMMAND).map((part, at) => at % 2 ? h("code", part) : part.replace(/`/g, ""));

/** @param {Tone} tone @param {...Child} children */
export const notice = (tone, ...children) =>
  h(`div.notice.${tone}`, h("span.sign", icon(tone)), h("div", children));

/**
 * Large numbers, side by side.
 * @param {({title: string, value: Child, hint?: Child, tone?: Tone, href?: string} | false)[]} all
 */
export const tiles = all => h("div.tiles", all.map(tile => tile && h(tile.href ? "a.tile" : "div.tile",
  { href: tile.href }, h("span.quiet", tile.title), h("b", { class: tile.tone }, tile.value),
  tile.hint ? h("small.quiet", tile.hint) : null)));

/**
 * Names and values. A pair without a value is left out.
 * @param {[string, Child][]} pairs
 */
export const facts = pairs => h("dl.facts", pairs.map(([name, value]) =>
  (Boolean(value) || value === 0) && [h("dt", name), h("dd", value)]));

/**
 * A bar that is filled to `share`, from 0 to 1.
 * @param {number} share
 * @param {Child} text says the same in words
 * @param {Tone} [tone]
 */
export function meter(share, text, tone = "info") {
  const width = `${Math.round(100 * Math.min(1, share || 0))}%`;
  return h("span.meter", h("span", text), svg(`svg.${tone}`, { "aria-hidden": true },
    svg("rect", { width, height: "100%", rx: 3 })));
}

/**
 * Links to the pages of a view.
 * @param {([string, string] | false)[]} all [title, URL]
 * @param {string} current a title
 */
export const tabs = (all, current) => h("nav.tabs", { "aria-label": "Pages" }, all.map(tab =>
  tab && h("a", { href: tab[1], "aria-current": tab[0] === current ? "page" : null }, tab[0])));

/**
 * One of a few values, such as a chart's range.
 * @param {string} label
 * @param {[string, string][]} all [value, title]
 * @param {string} current
 * @param {(value: string) => unknown} choose
 */
export const choice = (label, all, current, choose) =>
  h("div.choice", { role: "group", "aria-label": label }, all.map(([value, title]) => h("button",
    { type: "button", value, "aria-pressed": value === current, onclick: () => choose(value) }, title)));

/**
 * It takes no second press while `act` runs, and shows what `act` throws.
 * @param {Child} title
 * @param {() => unknown} act
 * @param {"" | "main" | "danger" | "small" | "small.main" | "small.danger"} [kind]
 */
export function button(title, act, kind = "") {
  const made = h(`button.${kind}`, { type: "button", onclick: () => busy(made, act) }, title);
  return made;
}

/**
 * @param {HTMLElement} control
 * @param {() => unknown} act
 * @param {(reason: string) => void} [fail]
 */
export async function busy(control, act, fail = reason => toast(reason, "bad")) {
  if (control.hasAttribute("aria-busy")) return;
  control.setAttribute("aria-busy", "true");
  try {
    await act();
  } catch (error) {
    if (!(error instanceof Error && "status" in error)) console.error(error);
    fail(/** @type {Error} */ (error).message);
  } finally {
    control.removeAttribute("aria-busy");
  }
}

/** @param {string} text @param {string} [what] for a screen reader */
export function copyButton(text, what = text) {
  const made = h("button.copy", { type: "button", title: "Copy", "aria-label": `Copy ${what}`,
    onclick: () => busy(made, () => copy(text, made)) }, icon("copy"));
  return made;
}

/** @param {string} text @param {HTMLElement} source */
async function copy(text, source) {
  if (navigator.clipboard) {
    await navigator.clipboard.writeText(text);
  } else {
    // Over plain HTTP, browsers have only the older way.
    const area = Object.assign(document.createElement("textarea"), { value: text, className: "unseen" });
    source.after(area);
    area.select();
    const isCopied = document.execCommand("copy");
    area.remove();
    source.focus();
    if (!isCopied) return toast("The browser does not allow this page to copy. Select the text instead.", "bad");
  }
  toast("Copied");
}

/**
 * A command, a record or a token, with a button that copies it.
 * @param {string} text
 */
export const copyable = text => h("span.copyable", h("code", text), copyButton(text));

/**
 * An input with its label; with `options`, a list to choose from.
 * @param {string} label
 * @param {string} name
 * @param {{options?: (string | [string, string])[], hint?: Child, wide?: boolean} & Attributes} more
 *   an option is its value, or [value, title]; other members are the input's attributes
 */
export function field(label, name, { options, hint, wide, ...attributes } = {}) {
  const input = options
    ? h("select", { name, ...attributes }, options.map(option => {
      const [value, title] = typeof option === "string" ? [option, option] : option;
      return h("option", { value, selected: value === attributes.value }, title);
    }))
    : h("input", { name, autocapitalize: "none", autocomplete: "off", spellcheck: "false", ...attributes });
  if (attributes.type === "checkbox") return h("label.check", input, label);
  return h(wide ? "label.field.wide" : "label.field", h("span", label), input,
    hint ? h("small.quiet", hint) : null);
}

/**
 * Fields in a row. Enter, or a button that is not from `button`, calls `submit`.
 * @param {(values: Record<string, string>) => unknown} submit gets the fields that are not empty
 * @param {...(Child | Attributes)} children
 */
export function form(submit, ...children) {
  const made = h("form.fields", ...children);
  made.addEventListener("submit", event => {
    event.preventDefault();
    busy(made, () => submit(values(made)));
  });
  return made;
}

export const toasts = h("div", { id: "toasts", role: "status" });

/**
 * Says for a few seconds what has happened.
 * @param {Child} text
 * @param {Tone} [tone]
 */
export function toast(text, tone = "good") {
  const made = notice(tone, text);
  // On a phone, a pile of them would hide the view.
  toasts.querySelector(".notice.good")?.remove();
  toasts.append(made);
  setTimeout(() => made.remove(), tone === "good" ? 4000 : 12000);
}
