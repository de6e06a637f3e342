// The queue, and its verbs. A listing steps through all queued mail, so nothing here is polled.

import { isWholePlatform, may, nodeTime, post } from "../core/api.js";
import { dialog } from "../core/dialog.js";
import { fill, h, values } from "../core/dom.js";
import { ago, count, counted, sentence, time, steeringWords } from "../core/format.js";
import { button, card, empty, field, form, link, notice, stateBadge, table } from "../core/parts.js";
import { go, url } from "../core/view.js";
import { EXPORT_MAX, exportButton } from "./export.js";
import { SELECTOR, accountColumn, commonFields, including, mailColumn, pick, rareFields, top } from "./shared.js";
import { ALL_VERBS, verbButtons } from "./verbs.js";

/** @typedef {import("../core/view.js").View} View */

const MESSAGES_MAX = 25;
const SITES_MAX = 8;
/** Of each message. Mass mail has a thousand, at as many domains. */
const RECIPIENTS_MAX = 3;
/** @type {[string, string][]} */
const STATES = [["", "Any"], ["due", "Due"], ["leased", "Sending or waiting"], ["deferred", "Deferred"],
  ["held", "Held"], ["held-report", "Held reports"], ["scheduled", "Scheduled"]];
/** @type {[string, string][]} */
const AGES = [["", "Any"], ["600000", "Over 10 minutes"], ["3600000", "Over 1 hour"], ["86400000", "Over 1 day"]];

/** @param {string | null} reply */
const replyCell = reply => reply && h("span.clipped", reply);

/**
 * @param {any[]} rows
 * @returns {{title: string, kind?: string, cell: (row: any) => import("../core/dom.js").Child}[]}
 */
const columns = rows => [
  { title: "To", cell: ({ recipients, more }) => [recipients.join(", "), more > 0 && ` and ${count(more)} more`] },
  { title: "State", kind: "tight", cell: row => stateBadge(row.state, row.cause) },
  { title: "Accepted", kind: "tight", cell: row => ago(row.message.accepted_at) },
  { title: "Next attempt", kind: "tight", cell: row => ago(row.next_attempt) },
  ...accountColumn(rows, row => row.message),
  // The queue's filter and actions go by the envelope's sender, so that is the one shown.
  mailColumn(rows, row => ({ ...row.message, header_from: null })),
  { title: "Last reply", kind: "text", cell: row => replyCell(row.last_reply) }];

/** @param {{ages: string[], sites: any[]}} summary */
function sitesCard({ ages, sites }) {
  const isOperator = may("read_cluster");
  /** @param {string} site */
  const target = site => isOperator ? url(["providers", site]) : url(["messages", "queue"], { domain: site });
  return sites.length > 0 && card({ id: "sites", title: "Where mail waits",
    hint: sites.length > SITES_MAX ? `Recipients at the ${SITES_MAX} destinations with the most mail` : "Recipients" },
  table([
    { title: isOperator ? "Provider" : "Domain",
      cell: ({ site }) => site.startsWith("(") ? site : link(target(site), site.replace(/^smtps?:|;.*/g, "")) },
    ...["Due", "On nodes", "Deferred", "Held"].map(title => ({ title, kind: "number",
      cell: (/** @type {any} */ site) => count(site[title === "On nodes" ? "leased" : title.toLowerCase()]) })),
    { title: "Oldest", kind: "tight", cell: site => ages[site.by_age.map(Boolean).lastIndexOf(true)] },
    { title: "Last reply", kind: "text", cell: site => replyCell(site.last_reply) },
  ], sites.slice(0, SITES_MAX)));
}

/** @param {any[]} rules @param {() => unknown} then */
function rulesCard(rules, then) {
  /** @param {any} rule */
  const end = rule => dialog({ title: `End rule ${rule.id}?`, verb: "End the rule", command: rule.cancel,
    body: h("p", steeringWords(rule) ? "The affected mail is then delivered as usual."
      : "The rule no longer applies to new mail. Mail that the rule has held stays held."),
    act: () => post("/v1/rules/cancel", { id: rule.id }) }).then(done => done && then());
  return rules.length > 0 && card({ id: "rules", title: "Standing rules", hint: "Each rule applies to the mail that "
    + "matches its filter" }, table([
    { title: "Rule", cell: rule => [`${rule.action} `, Object.entries(rule.filter)
      .map(([name, value]) => name === "all" ? "all mail" : `${name} ${value === "" ? "<>" : value}`).join(", ") || "all mail",
    steeringWords(rule)] },
    { title: "Until", kind: "tight", cell: rule => rule.queued_only ? "Its mail has left" : time(rule.until) },
    { title: "Messages", kind: "number", cell: rule => count(rule.messages) },
    { title: "Reason", kind: "text", cell: rule => [rule.reason, h("small.quiet.clipped", rule.by)] },
    { title: "", kind: "actions", cell: rule => may("operate_cluster") && button("End…", () => end(rule), "small") },
  ], rules));
}

/**
 * The table of messages, with a button that appends the next page.
 * @param {any} first @param {(after: string) => Promise<any>} ask @param {string} nothing
 */
function pages(first, ask, nothing) {
  const [place, status] = [h("div"), h("p.quiet", { role: "status", tabindex: -1 })];
  /** @type {any[]} */
  const messages = [];
  let after = "";
  const more = button("Show more", async () => draw(await ask(after)));
  /** @param {any} page */
  function draw(page) {
    const total = messages.length + page.total;
    messages.push(...page.messages);
    after = page.next;
    const rows = messages.flatMap(message => message.deliveries.map((/** @type {any} */ delivery) =>
      ({ ...delivery, message, more: delivery === message.deliveries.at(-1) ? message.more_recipients : 0 })));
    fill(place, table(columns(rows), rows,
      { empty: nothing, href: row => url(["messages", row.message.id], { to: row.recipients[0] }) }));
    fill(status, first.next && `${count(messages.length)} of ${count(total)} are shown.`);
    if (!after && document.activeElement === more) status.focus();
    more.hidden = !after;
  }
  draw(first);
  return [place, h("div.row.foot", status, more)];
}

/** @param {View} view */
export async function showQueue(view) {
  const filter = pick(view.query, ["id", "to", ...SELECTOR, "state", "older_ms"]);
  const isFiltered = Object.keys(filter).length > 0;
  /** @type {import("./verbs.js").Selection} */
  const selection = isFiltered ? { ...filter } : { all: true };
  for (const name of ["older_ms", "larger"]) if (filter[name]) selection[name] = Number(filter[name]);
  if (filter.incoming) selection.incoming = filter.incoming === "true";
  const news = h("div.stack", { role: "status", id: "news" });
  const [list, rules, sites] = [h("div", card("", empty("Reading the queue…"))), h("div"), h("div")];
  const isOpen = isFiltered || !matchMedia("(max-width: 700px)").matches;
  const filters = form(given => go(url(["messages", "queue"], given)),
    { role: "search", "aria-label": "Queue" },
    field("Recipient's full address", "to", { type: "search", value: filter.to, wide: true }),
    h("button.main", "List"),
    h("details.filters", { open: isOpen }, h("summary", "Filters"), h("div.fields", commonFields(filter),
      filter.id && field("Queue id", "id", { value: filter.id }),
      field("State", "state", { value: filter.state, options: including(STATES, filter.state) }),
      field("Age", "older_ms", { value: filter.older_ms, options: including(AGES, filter.older_ms) }),
      rareFields(filter))));
  const unlisted = h("div", { role: "status", id: "unlisted", hidden: true },
    notice("info", "Press List to see the mail that matches this filter."));
  const listed = JSON.stringify(values(filters));
  // The verbs act on the listed filter, so they must not stand below another one.
  filters.addEventListener("input", () => {
    list.hidden = JSON.stringify(values(filters)) !== listed;
    unlisted.hidden = !list.hidden;
  });
  fill(view.root, top("Queue", filter), card("", filters), unlisted, news, rules, sites, list);

  async function listMail() {
    const query = { ...filter, limit: MESSAGES_MAX, recipients_limit: RECIPIENTS_MAX };
    const first = await view.get("/v1/queue", query);
    fill(list, card({ id: "queued", title: counted(first.total, "message"),
      hint: ["Oldest first, as of ", time(new Date(nodeTime()).toISOString())],
      actions: [button("Refresh", load, "small"), first.total > 0 && [
        exportButton(view, "queue.csv", "/v1/queue", { ...filter, limit: EXPORT_MAX }),
        // A platform's actions need an account.
        (!isWholePlatform() || Boolean(filter.account)) && verbButtons(ALL_VERBS, selection, done => {
          fill(news, done);
          return load();
        })]] },
    first.stale && notice("warn", "This node has no quorum, and shows the queue as it last knew it."),
    pages(first, after => view.get("/v1/queue", { ...query, after }),
      isFiltered ? "No queued mail matches." : "The queue is empty.")));
  }

  /**
   * One part's failure leaves the others.
   * @param {HTMLElement} place @param {Promise<unknown>} work
   */
  const guarded = (place, work) => work.catch(error => {
    if (!("status" in error)) throw error;
    fill(place, notice("bad", sentence(error.message)));
  });
  /** @returns {Promise<unknown>} */
  function load() {
    return Promise.all([guarded(list, listMail()),
      may("read_cluster") && guarded(rules, view.get("/v1/rules").then(all => fill(rules, rulesCard(all.rules, load)))),
      !isFiltered && guarded(sites, view.get("/v1/queue/summary").then(all => fill(sites, sitesCard(all))))]);
  }
  await load();
}
