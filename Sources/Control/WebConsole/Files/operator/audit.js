// The audit log: who has changed what.

import { fill, h } from "../core/dom.js";
import { time } from "../core/format.js";
import { card, field, form, link, table } from "../core/parts.js";
import { go, url } from "../core/view.js";

/** An entry may have 32 KB, and an answer must stay below 1 MB. */
const PAGE = 25;
const DAY_MS = 86400000;

/** @param {import("../core/view.js").View} view */
export async function auditPage(view) {
  const { q, by, days, after } = view.query;
  const list = h("div");
  const search = form(values => go(url(["cluster", "audit"], values)),
    field("Text", "q", { value: q, placeholder: "a node, an account, a domain…", wide: true }),
    field("By", "by", { value: by, placeholder: "an API key's name" }),
    field("Time", "days", { value: days, options: [["", "Any time"], ["1", "Last day"], ["7", "Last week"],
      ["30", "Last month"]] }),
    h("button.main", "Search"));
  const { entries, next } = await view.get("/v1/audit",
    { q, by, after, since_ms: Math.round(Number(days) * DAY_MS) || null, limit: PAGE });
  fill(list, table([
    { title: "What", kind: "text", cell: entry => [h("b", entry.summary), details(entry.details)] },
    { title: "By", cell: entry => [link(view.urlWith({ by: entry.key ?? entry.by, after: null }), entry.by),
      entry.client && h("small.quiet.audit-client", entry.client)] },
    { title: "Node", cell: entry => entry.node },
    { title: "Time", kind: "tight", cell: entry => time(entry.time) },
  ], entries, { empty: next ? "None among the entries searched so far." : "No entry matches." }));
  return [card({ id: "audit" }, search, list, Boolean(after || next) && h("div.row",
    after && h("a.button", { href: view.urlWith({ after: null }) }, "Newest"),
    next && h("a.button", { href: view.urlWith({ after: next }) }, "Older")))];
}

/** @param {Record<string, string>} facts */
const details = facts => h("div.audit-details", Object.entries(facts ?? {})
  .filter(([, value]) => value !== "" && value !== "false")
  .map(([name, value]) => h("span", h("span.quiet", `${name} `), h("span", value))));
