// Domains, each with its DNS plan: the records to keep, add or change.

import { may, path, post, request, session } from "../core/api.js";
import { dialog } from "../core/dialog.js";
import { fill, h, update } from "../core/dom.js";
import { sentence, shellWord, time } from "../core/format.js";
import {
  badge, button, card, copyable, facts, field, form, notice, stateBadge, table, toast,
} from "../core/parts.js";
import { go } from "../core/view.js";
import { PAGE_ROWS, SLOW_MS, pager } from "./owner.js";

/** @typedef {import("./owner.js").Owner} Owner */

/** Each poll of one domain asks the DNS. */
const PAUSE_MS = 30000;
/** Of a string in the DNS. */
const STRING_MAX = 255;
/** @type {Record<string, [string, string]>} */
const PURPOSES = {
  dkim: ["DKIM", "Required. This record proves that you own the domain, and lets receivers verify the signature."],
  dmarc: ["DMARC", "Recommended. Large providers require this record from bulk senders."],
  return_path: ["Return path", "Recommended. This record gives bounces an address in this domain."],
  spf: ["SPF", "This record lists the addresses that may send this domain's mail."],
  mx: ["Incoming mail", "This record determines where replies and bounces go."],
  ehlo: ["Host name", "Receivers expect a node's name to resolve to its address."],
  ptr: ["Reverse DNS", "You set this record at your hosting company."],
  nodes: ["Nodes", "The plan needs the addresses of all nodes."],
};
/** @type {Record<string, string>} */
const ACTIONS = { add: "record to add", change: "record to change", ask: "needs your decision", unknown: "no answer" };
/** @type {Record<string, string>} */
const KEY_STATES = {
  next: "A new DKIM key. It replaces the old one once this record is seen; keep both until then.",
  lost: "The cluster can no longer decrypt this DKIM key. Create a new key.",
};

/**
 * A record that is only advised is never red.
 * @param {{dns: string, purpose?: string}} record
 */
const dnsBadge = ({ dns, purpose = "dkim" }) => dns === "fits" ? stateBadge("seen")
  : purpose === "dkim" || dns === "unknown" ? stateBadge(dns) : badge(dns, "warn");

/**
 * A domain that has keys only in files needs no proof.
 * @param {any} domain
 */
const domainBadge = domain =>
  stateBadge(domain.verified ? "verified" : domain.records.length ? "unverified" : "in files");

/** @param {Owner} owner */
export function showDomains(owner) {
  const { view, account } = owner;
  const [list, finder] = [h("div.stack"), form(({ domain }) => go(view.urlWith({ domain: domain ?? null, after: null })),
    field("Domain", "domain", { type: "search", value: view.query.domain, wide: true }), h("button", "Find"))];
  finder.hidden = true;
  fill(view.root, owner.top(), card({ title: "Domains",
    hint: owner.isPlatform ? "Each account can send from the addresses that its option senders lists."
      : account ? "The account can send from a verified domain and its subdomains."
      : "A domain without an account signs the mail that belongs to no account.",
    actions: owner.mayChange && button("Add a domain", () => add(owner), "main") }, finder, list));
  return view.every(SLOW_MS, async () => {
    const { after, domain: wanted } = view.query;
    const page = await view.get("/v1/domains", { account: owner.listed, after, domain: wanted, limit: PAGE_ROWS });
    const [domains, next] = [[...page.domains, ...page.account_domains], page.next];
    finder.hidden = !next && !after && !wanted;
    update(list, table([
      { title: "Domain", cell: one => one.domain },
      ...owner.accountColumn(domains),
      { title: "State", cell: domainBadge },
      { title: "DNS records", kind: "text", cell: one => h("span.row.senders-records",
        one.records.map((/** @type {any} */ record) =>
          h("span", PURPOSES[record.purpose]?.[0] ?? record.purpose, " ", dnsBadge(record)))) },
    ], domains, { href: (/** @type {any} */ one) => owner.of(one).url("domains", one.domain),
      empty: wanted ? "No domain matches." : "No domain yet." }), pager(view, next));
  });
}

/** @param {Owner} owner */
async function add(owner) {
  const added = await dialog({ title: "Add a domain", verb: "Add",
    body: [field("Domain", "domain", { required: true, placeholder: "shop.example",
      hint: "You then get the DNS records to publish." }),
    may("administer") && field("Skip verification: sign and send before the DKIM record is published", "vouch",
      { type: "checkbox" })],
    act: ({ domain, vouch }) =>
      post("/v1/domains", { domain, account: owner.account, verified: vouch ? true : undefined }) });
  if (added) go(owner.url("domains", added.domain));
}

/** @param {Owner} owner @param {string} name */
export function showDomain(owner, name) {
  const { view, account } = owner;
  const content = h("div.stack", owner.itemTop(name));
  fill(view.root, content);
  return view.every(PAUSE_MS, async () => {
    const domain = await view.get(path`/v1/domains/${name}`, { account });
    const plan = await view.get("/v1/dns", { domain: name, account });
    /** @type {any[]} */
    const records = plan.records;
    const kept = records.filter(record => record.action === "keep");
    update(content,
      owner.itemTop(domain.domain, { beside: domainBadge(domain), actions: actions(owner, domain) }),
      h("div", standing(domain, records)),
      records.filter(record => record.action !== "keep").map(record => recordCard(record, domain)),
      kept.length > 0 && keptCard(kept),
      domain.retired.length > 0 && card("Records of old DKIM keys", table([
        { title: "Name", kind: "text", cell: (/** @type {any} */ one) => h("code", one.name) },
        { title: "Delete it after", kind: "tight", cell: one => time(one.delete_after) },
      ], domain.retired)),
      domain.files.length > 0 && card({ title: "DKIM keys in files", hint: "These keys sign in preference to the others." },
        table([
          { title: "Selector", cell: (/** @type {any} */ one) => one.selector },
          { title: "DNS", cell: (/** @type {any} */ one) => dnsBadge(one) },
          { title: "File", kind: "text", cell: one => one.path ?? "on another node" },
          { title: "Problem", kind: "text", cell: one => one.problem },
        ], domain.files)));
  });
}

/** @param {any} domain @param {any[]} plan */
function standing({ verified, verified_until: until, records, account }, plan) {
  if (until) {
    return notice("bad", "The DKIM record is missing. Publish it again before ", time(until),
      ", or mail from this domain is refused.");
  }
  if (verified && plan.some(record => record.level === "error")) {
    return notice("warn", "Mail from this domain is signed, but receivers may still refuse it ",
      "until the records below are published.");
  }
  return !verified && records.length > 0 && notice("warn",
    `Mail from this domain is ${account ? "refused" : "not signed"} until its DKIM record is seen. `,
    "Add the record at your DNS service, which may expect the name without the domain. ",
    "Posthouse keeps checking for the record.");
}

/**
 * A record of the plan that needs work.
 * @param {any} record @param {any} domain
 */
function recordCard({ purpose, action, level, finding, advice, type, name, value, current }, domain) {
  const [title, hint] = PURPOSES[purpose] ?? [purpose, ""];
  const key = domain.records.find((/** @type {any} */ one) => one.name === name);
  /** @type {string[]} */
  const strings = value?.match(new RegExp(`.{1,${STRING_MAX}}`, "g")) ?? [];
  const suffix = `.${domain.domain}`;
  const isChange = action === "change";
  return card({ title: h("span.row", title, h(`small.${level === "error" ? "bad" : "warn"}`, ACTIONS[action])),
    hint: KEY_STATES[key?.state] ?? hint },
  h("p", h("b", "Now: "), `${finding}.`),
  key?.vouched && h("p.quiet",
    "The operator has marked this key as verified. Receivers treat the mail as unsigned until the record is published."),
  value && h("div.senders-record", facts([["Type", h("code", type)], ["Name", copyable(name)],
    ["Name without the domain", name === domain.domain ? copyable("@")
      : name.endsWith(suffix) && copyable(name.slice(0, -suffix.length))],
    ["Change from", isChange && current.map((/** @type {string} */ old) => h("div", h("code", old)))],
    [isChange ? "Change to" : "Value", copyable(value)]])),
  advice && adviceLines(advice),
  strings.length > 1 && h("details.senders-record", h("summary", "If your DNS service rejects the value as too long"),
    copyable(strings.map(part => `"${part}"`).join(" "))));
}

/**
 * A command at the end of the advice can be copied.
 * @param {string} advice
 */
function adviceLines(advice) {
  const [, words, command] = advice.match(/^(.*(?:run|:)) (posthouse [^,]*[^.,])$/) ?? [];
  return h("div.senders-record", h("p", h("b", "Next: "), words ?? advice), command && copyable(command));
}

/** @param {any[]} records */
const keptCard = records => card({ id: "kept", title: h("span.row", "Records to keep", stateBadge("seen")) },
  table([
    { title: "Record", kind: "tight", cell: one => PURPOSES[one.purpose]?.[0] ?? one.purpose },
    { title: "Finding", kind: "text", cell: one => [one.finding, " ", one.level !== "ok" && badge("warning", "warn"),
      one.advice && h("small.quiet.senders-below", sentence(one.advice))] },
    { title: "Published", kind: "text", cell: one => one.current.length > 0 &&
      h("details.senders-record", h("summary", one.name), h("code", one.type), " ", copyable(one.value)) },
  ], records));

/** @param {Owner} owner @param {any} found */
function actions(owner, { domain, records }) {
  const { view, account, option } = owner;
  const target = path`/v1/domains/${domain}`;
  const mayChange = owner.mayChange && records.length > 0;
  const check = async () => {
    await view.refresh();
    if (!view.failures.size) toast("Checked");
  };
  const rotate = async () => await dialog({ title: `Create a new DKIM key for ${domain}?`, verb: "Create a key",
    body: h("p", "The old key is used until the new key's record is found in the DNS."),
    command: `posthouse domain rotate ${shellWord(domain)}${option}`,
    act: () => post(`${target}/rotate`, { account }) }) && view.refresh();
  const remove = async () => await dialog({ title: `Remove ${domain}?`, verb: "Remove", danger: true,
    body: h("p", "The domain's DKIM keys are deleted permanently. ",
      account ? "Its queued mail fails, and new mail is refused." : "Its mail is no longer signed."),
    command: `posthouse domain remove ${shellWord(domain)}${option}`,
    act: () => request("DELETE", target, { query: { account } }) }) && go(owner.url("domains"));
  return [button("Check now", check, "main"), mayChange && button("New DKIM key", rotate),
    mayChange && (session.caller.account || may("administer")) && button("Remove", remove, "danger")];
}
