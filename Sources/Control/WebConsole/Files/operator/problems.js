// The problems of `/v1/problems`: each with a link to its cause, and its next steps.

import { may, post } from "../core/api.js";
import { dialog } from "../core/dialog.js";
import { h } from "../core/dom.js";
import { capital, counted, time, withLocalTime } from "../core/format.js";
import { button, copyable, icon, link, remedyText, toast } from "../core/parts.js";
import { url } from "../core/view.js";

/** @typedef {import("../core/view.js").View} View */

/** @type {Record<string, "bad" | "warn" | "info">} */
const TONES = { critical: "bad", warning: "warn", note: "info" };

/**
 * The title and URL of the view that has the subject.
 * @param {any} problem
 * @returns {[string, string] | undefined}
 */
function place({ subject, area, label }) {
  const { kind, name } = subject ?? {};
  if (label === "site_failing") {
    return ["See the failures", url(["messages"], { outcome: "returned,bounced,expired", since: "1h" })];
  }
  if (kind === "site" || kind === "host") return ["See the provider", url(["providers", name])];
  if (kind === "source" || label === "pool_paused") {
    return ["See the addresses", url(["providers"], { page: "sources" })];
  }
  if (kind === "account") return ["See the account", url(["senders", "account", name])];
  if (kind === "pool") return ["See the settings", url(["cluster", "settings"])];
  if (label === "account_paused") return ["See the senders", url(["senders"])];
  if (label === "reports_held" || label === "reports_dropped") {
    return ["See the reports", url(["messages", "queue"], { state: "held-report" })];
  }
  const isOfNodes = kind === "zone" || kind === "node" || (!kind && area === "safety");
  return isOfNodes ? ["See the nodes", url(["cluster"])] : undefined;
}

/** @param {View} view @param {any} problem @param {any} step */
async function take(view, problem, { title, command, request }) {
  const isDone = await dialog({
    title: `${title}?`, verb: title, command,
    body: [h("p", capital(withLocalTime(problem.sentence))),
      h("p.quiet", h("b", "Advice: "), remedyText(problem.remedy))],
    act: () => post(request.path, request.body),
  });
  if (!isDone) return;
  toast(`Done: ${title}`);
  view.refresh();
}

/** @param {string} sentence @param {string} [reply] */
export const withoutReply = (sentence, reply) => reply ? sentence.replace(`: ${reply}`, "") : sentence;

/**
 * A problem's reply, with a link to the provider's delisting page. Any server can put an address
 * into its reply, but a block is critical only at a provider that is built in or in the settings.
 * @param {any} problem
 */
function quotation(problem) {
  /** @type {string} */
  const text = problem.reply;
  if (problem.label !== "source_blocked" || problem.severity !== "critical") return text;
  return text.split(/(https:\/\/[\w./?=&%#~+-]*[\w/])/).map((part, at) =>
    at % 2 ? h("a", { href: part, target: "_blank", rel: "noopener noreferrer" }, part) : part);
}

/** @param {View} view @param {any} problem */
function item(view, problem) {
  const { severity, suspect: change, waiting, remedy } = problem;
  const tone = TONES[severity] ?? "warn";
  /** @type {any[]} */
  const steps = problem.steps;
  const hasCount = problem.label === "mail_late" || /^[\d,]+ deliver/.test(problem.sentence);
  const subject = place(problem);
  const doable = steps.filter(step => step.request && may(step.request.permission));
  const commands = steps.map(step => h("div", h("small.quiet", step.title), copyable(step.command)));
  return h(`li.problem.${tone}`,
    h("span.sign", { role: "img", "aria-label": severity, title: severity }, icon(tone)),
    h("div.problem-text",
      h("h3", capital(withLocalTime(withoutReply(problem.sentence, problem.reply)))),
      problem.reply && h("p", quotation(problem)),
      problem.effects && h("p", h("b", "Effects: "), withLocalTime(problem.effects.join("; "))),
      change && h("p", "The last change of the settings is ",
        link(url(["cluster", "settings", change.version]), `version ${change.version}`),
        `, by ${change.by} at `, time(change.time), "."),
      h("p.quiet", waiting > 0 && !hasCount && `${counted(waiting, "delivery waits", "deliveries wait")}. `,
        h("b", "Next: "), remedyText(remedy)),
      commands.length > 0 && (subject
        ? h("details", h("summary", "Command line"), h("div.problem-text", commands)) : commands)),
    h("div.row",
      subject && h(`a.button.small.${severity === "note" ? "" : "main"}`, { href: subject[1] }, subject[0]),
      doable.map(step => button(`${step.title.split(" ")[0]}…`, () => take(view, problem, step), "small"))));
}

/**
 * The items of a `ul.problems`, in the order of the answer.
 * @param {View} view
 * @param {any[]} problems
 */
export const problemItems = (view, problems) => problems.map(problem => item(view, problem));
