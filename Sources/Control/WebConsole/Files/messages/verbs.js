// The queue's verbs. Each first shows its dry run.

import { may, post, request } from "../core/api.js";
import { fill, h } from "../core/dom.js";
import { dialog } from "../core/dialog.js";
import { count, counted, sentence, shellWord, steeringWords } from "../core/format.js";
import { button, field, notice, remedyText, toast } from "../core/parts.js";

/** @typedef {Record<string, string | number | boolean>} Selection a filter of the queue */

const NAMED_MAX = 8;
/** @type {Record<string, {title: string, effect: string, isFinal?: boolean, lasts?: boolean, steers?: boolean}>} */
const VERBS = {
  retry: { title: "Retry", effect: "This mail is attempted now." },
  hold: { title: "Hold", effect: "This mail stays in the queue until it is released.", lasts: true },
  release: { title: "Release", effect: "Held mail is released for delivery." },
  move: { title: "Move", effect: "This mail uses the chosen pool or route until the move ends.",
    lasts: true, steers: true },
  limit: { title: "Limit", effect: "This mail, and new mail that matches, is sent at this rate.", steers: true },
  bounce: { title: "Bounce", effect: "This mail is returned to its senders, with your reason.", isFinal: true, lasts: true },
  drop: { title: "Drop", effect: "This mail is deleted, and nobody is notified.", isFinal: true, lasts: true },
};
/** @type {[string, string][]} */
const RULE_TIMES = [["", "No"], ["3600000", "For 1 hour"], ["86400000", "For 1 day"]];

/** @param {string} verb @param {Selection} filter */
function commandLine(verb, filter) {
  const options = Object.entries(filter).map(([name, value]) => name === "all" ? "--all"
    : name === "incoming" ? (value ? "--incoming" : "--no-incoming")
    : name === "older_ms" ? `--older ${Number(value) / 60000}m` : `--${name.replace("_", "-")}=${shellWord(String(value))}`);
  return ["posthouse queue", verb, ...options].join(" ");
}

/**
 * A cause, as `why` and the verbs give it.
 * @param {{sentence: string, remedy: string}} reason
 */
export const reasonText = reason => [h("p", sentence(reason.sentence)),
  reason.remedy !== "-" && h("p.quiet", h("b", "Next: "), remedyText(reason.remedy))];

/** @param {any} found the dry run */
function named(found) {
  /** @type {[string, string][]} */
  const all = found.named.flatMap((/** @type {any} */ { id, recipients }) =>
    recipients.map((/** @type {string} */ to) => [id, to])).slice(0, NAMED_MAX);
  return h("ul.named", all.map(([id, to]) => h("li", h("span", to), h("code.quiet", id))),
    found.recipients > all.length && h("li.quiet", `and ${count(found.recipients - all.length)} more`));
}

/**
 * Asks where to move the mail, or how much to slow it down, and makes the dry run.
 * @param {string} verb @param {Selection} filter
 */
function askSteering(verb, filter) {
  const isMove = verb === "move";
  return dialog({
    title: isMove ? "Where should this mail go?" : "How fast may this mail be sent?",
    body: isMove
      ? [field("Move to", "kind", { options: [["to_pool", "An IP pool"], ["to_route", "A route"]] }),
        field("Name", "name", { required: true }),
        h("p.quiet", "Incoming mail moves only if the filter asks for it. A customer's mail moves by tag, "
          + "list, stream or key name only if the filter names the account.")]
      : [field("Recipients", "rate", { required: true, hint: "For all nodes together, such as 600/h" }),
        field("Duration", "for_ms", { options: RULE_TIMES.slice(1) })],
    verb: "Count the mail",
    act: async ({ kind, name, rate, for_ms }) => {
      const steering = isMove ? { [kind]: name } : { rate, for_ms: Number(for_ms) };
      return { steering, found: await post(`/v1/queue/${verb}`, { filter, ...steering, dry_run: true }) };
    },
  });
}

/** @param {string} verb @param {Selection} filter @returns {Promise<any>} the answer, if it was done */
async function ask(verb, filter) {
  const { title, effect, isFinal, lasts, steers } = VERBS[verb];
  const preview = steers ? await askSteering(verb, filter)
    : { steering: {}, found: await post(`/v1/queue/${verb}`, { filter, dry_run: true }) };
  if (!preview) return undefined;
  const { steering: { for_ms: chosenTime, ...steering }, found } = preview;
  if (!found.matched) return toast(`There is nothing to ${verb}.`, "info");
  const canLast = lasts && may("operate_cluster") && !(isFinal && filter.all)
    && !["id", "source", "older_ms", "state"].some(name => name in filter);
  const progress = h("p.quiet", { role: "status" }, "Nothing has changed yet.",
    !filter.id && " Mail that matches by the time you confirm is included.");
  const onProgress = (/** @type {number} */ done) => fill(progress,
    `${count(done)} of ${counted(found.recipients, "recipient")} done. Closing this tab stops the work.`);
  return dialog({
    title: `${title} ${counted(found.recipients, "recipient")} of ${counted(found.messages, "message")}${steeringWords(steering)}?`,
    body: [
      notice(isFinal ? "bad" : "info", filter.all && h("b", "There is no filter, so this is all mail. "),
        effect, isFinal && h("b", " This cannot be undone.")),
      named(found),
      progress,
      // It takes the focus, and Enter alone must not delete mail.
      field(isFinal ? "Reason" : "Reason (optional)", "reason", { required: Boolean(isFinal), maxlength: 200 }),
      canLast && field(`Also ${verb} new mail that matches`, "for_ms", { options: RULE_TIMES })],
    command: ({ reason, for_ms = chosenTime }) => commandLine(verb,
      { ...filter, ...steering, ...reason && { reason }, ...for_ms && { for: `${Number(for_ms) / 3600000}h` } }),
    verb: title, danger: isFinal,
    act: ({ reason, for_ms = chosenTime }) => request("POST", `/v1/queue/${verb}`,
      { body: { filter, ...steering, reason, for_ms: for_ms ? Number(for_ms) : undefined }, onProgress }),
  });
}

/**
 * @param {string[]} verbs
 * @param {Selection} filter
 * @param {(news: import("../core/dom.js").Child) => unknown} then gets what has happened
 */
export function verbButtons(verbs, filter, then) {
  const allowed = verbs.filter(verb => !VERBS[verb].steers || may("operate_cluster"));
  return may("operate_account") && allowed.map(verb => button(`${VERBS[verb].title}…`, async () => {
    const done = await ask(verb, filter);
    if (!done) return;
    await then([notice("good", `${VERBS[verb].title}: ${counted(done.changed, "delivery", "deliveries")} changed.`,
      done.already_due > 0 && ` ${count(done.already_due)} due already.`,
      done.in_flight > 0 && ` ${count(done.in_flight)} in a delivery attempt: the action applies when the attempt ends.`,
      done.rule && !done.rule.queued_only && " A standing rule does the same to new mail."),
    done.notes?.map((/** @type {any} */ note) => notice("warn", reasonText(note)))]);
  }, VERBS[verb].isFinal ? "small.danger" : "small"));
}

export const ALL_VERBS = Object.keys(VERBS);
