// The queue by site and age, its messages, and the verbs with their dry run.

import {
  ask, byId, count, counted, element, fill, numbers, onSubmit, query, reasonItem, repeat, say,
  span, stateName, table, values,
} from "./common.js";
import { traceLink } from "./history.js";

const MESSAGES_SHOWN = 50;
const RECIPIENTS_SHOWN = 3;
// A summary reads the whole queue.
const SUMMARY_PAUSE_MS = 15_000;
const VERBS = {
  retry: ["Retry", "They are attempted now."],
  hold: ["Hold", "They wait until they are released."],
  release: ["Release", "Held mail is attempted again."],
  bounce: ["Bounce", "Their senders get a report with your reason. This cannot be undone."],
  drop: ["Drop", "They are deleted, and nobody is told. This cannot be undone."],
};

/** What the open dialog's dry run was about. */
let pending = null;
/** Counts listings, so that a slow answer cannot replace a later one. */
let listings = 0;
/** The same for questions about a site. */
let questions = 0;

export function startQueue(mayChange) {
  onSubmit("filter", () => list());
  onSubmit("confirm", act);
  byId("cancel").onclick = () => byId("dialog").close();
  byId("verbs").hidden = !mayChange;
  for (const button of byId("verbs").children) button.onclick = () => preview(button.value);
  list();
  repeat(SUMMARY_PAUSE_MS, showSites);
}

function heat(value, most) {
  if (!value) return element("span", "quiet", "·");
  const cell = element("span", "heat", count(value));
  cell.style.setProperty("--share", `${8 + Math.round(27 * value / most)}%`);
  return cell;
}

async function showSites() {
  try {
    const { ages, sites } = await ask("v1/queue/summary");
    if (!sites.length) return fill(byId("sites"), element("p", "quiet", "No mail waits."));
    const most = Math.max(...sites.flatMap(site => site.by_age));
    fill(byId("sites"), table(
      ["Site", ...numbers("All", ...ages, "Due", "Leased", "Deferred", "Held"), ["Last reply", "words"]],
      sites.map(site => [
        whyLink(site.site), count(site.recipients), ...site.by_age.map(value => heat(value, most)),
        ...[site.due, site.leased, site.deferred, site.held].map(count), site.last_reply])));
  } catch (error) {
    fill(byId("sites"), element("p", "quiet", error.message));
  }
}

/** A site's name that leads to the reasons of `posthouse why`. */
function whyLink(site) {
  if (site.startsWith("(")) return element("b", "", site);
  const link = element("button", "link", site);
  link.onclick = async () => {
    const own = ++questions;
    const reasons = await ask(`v1/why?${query({ domain: site })}`).then(why => why.reasons,
      error => [{ sentence: error.message, remedy: "choose the site again" }]);
    if (own !== questions) return;
    say("asked", `Why mail for ${site} waits:`);
    fill(byId("causes"), ...reasons.map(reasonItem));
  };
  return link;
}

function names(recipients) {
  const more = recipients.length - RECIPIENTS_SHOWN;
  return recipients.slice(0, RECIPIENTS_SHOWN).join(", ") + (more > 0 ? ` and ${more} more` : "");
}

async function list(news = "") {
  const own = ++listings;
  try {
    const { messages, total } = await ask(
      `v1/queue?${query({ ...values(byId("filter")), limit: MESSAGES_SHOWN })}`);
    if (own !== listings) return;
    const now = Date.now();
    const rows = messages.flatMap(message => message.deliveries.map(delivery => [
      traceLink(message.id), span((now - Date.parse(message.accepted_at)) / 1000),
      message.from || "<>", names(delivery.recipients), stateName(delivery.state),
      delivery.attempts,
      delivery.next_attempt ? span((Date.parse(delivery.next_attempt) - now) / 1000) : "–",
      delivery.last_reply]));
    const columns = ["Id", ...numbers("Age"), "From", ["To", "words"], "State",
      ...numbers("Tries", "Next"), ["Last reply", "words"]];
    fill(byId("messages"), ...rows.length ? [table(columns, rows)] : []);
    say("listed", news + counted(total, "message")
      + (total > messages.length ? `; the oldest ${messages.length} are shown` : ""));
  } catch (error) {
    if (own !== listings) return;
    fill(byId("messages"));
    say("listed", news + error.message);
  }
}

function commandLine(verb, filter) {
  const quoted = text => /^[\w@.+:-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
  const options = Object.entries(filter).map(([name, value]) =>
    name === "all" ? "--all"
      : name === "older_ms" ? `--older ${value / 60_000}m`
        : `--${name} ${quoted(name === "state" ? stateName(value) : value)}`);
  return ["posthouse queue", verb, ...options].join(" ");
}

async function preview(verb) {
  const filter = values(byId("filter"));
  if (filter.older_ms) filter.older_ms = Number(filter.older_ms);
  if (!Object.keys(filter).length) filter.all = true;
  try {
    const found = await ask(`v1/queue/${verb}`, { body: { filter, dry_run: true } });
    if (!found.matched) return say("listed", `There is nothing to ${verb}.`);
    const [title, effect] = VERBS[verb];
    pending = { verb, filter };
    say("question", `${title} ${counted(found.recipients, "recipient")} of `
      + `${counted(found.messages, "message")}?`);
    say("effect", `${filter.all ? "There is no filter, so this is all mail. " : ""}${effect} `
      + "Nothing has changed yet. Mail that matches by the time you confirm is included.");
    fill(byId("named"), table(["Id", ["To", "words"]],
      found.named.map(message => [message.id, message.recipients.join(", ")])));
    say("line", commandLine(verb, filter));
    say("act", title);
    byId("confirm").reset();
    byId("dialog").showModal();
  } catch (error) {
    say("listed", error.message);
  }
}

async function act(form) {
  const { verb, filter } = pending;
  byId("dialog").close();
  say("listed", "Working…");
  fill(byId("stops"));
  let news;
  try {
    const done = await ask(`v1/queue/${verb}`, { body: { filter, reason: values(form).reason } });
    news = `${VERBS[verb][0]}: ${count(done.changed)} changed`
      + (done.in_flight ? `, ${count(done.in_flight)} more after their attempts. ` : ". ");
    fill(byId("stops"), ...(done.notes ?? []).map(note => reasonItem({ ...note, warning: true })));
  } catch (error) {
    news = `${VERBS[verb][0]} may be incomplete: ${error.message} `;
  }
  await Promise.all([list(news), showSites()]);
}
