// What a relay that has had no mail shows in place of charts: a test message, and the doctor's list.

import { may, post, request } from "../core/api.js";
import { fill, h } from "../core/dom.js";
import { badge, button, card, copyable, empty, field, form, notice, remedyText, table } from "../core/parts.js";
import { go, url } from "../core/view.js";

/** @typedef {import("../core/view.js").View} View */

/** @type {Record<string, import("../core/format.js").Tone>} */
const TONES = { error: "bad", unknown: "warn", warning: "warn", ok: "good" };
/** The nodes wait for hosts that do not answer. */
const PATIENCE_MS = 300000;
const PAUSE_MS = 5000;

/**
 * The cards of a new relay, or null once mail has come. The first mail then begins the view anew.
 * @param {View} view
 */
export async function firstSteps(view) {
  // The status says so if the node does not answer.
  const accepted = () => view.get("/v1/cluster")
    .then(({ totals, queue }) => totals?.accepted + queue?.messages, () => NaN);
  if (await accepted() !== 0) return null;
  view.every(PAUSE_MS, async () => await accepted() > 0 && !view.signal.aborted && view.reload());
  return checkCards(view);
}

/** @param {View} view */
export function checkCards(view) {
  const [list, address] = [h("div"), h("p")];
  const from = field("From", "from", { type: "email", required: true });
  const check = async () => {
    fill(list, empty("Checking all nodes…"));
    try {
      const found = await request("GET", "/v1/doctor", { signal: view.signal, patience: PATIENCE_MS });
      fill(list, checkTable(found.checks));
      fill(address, found.listeners.length > 0 && `Applications send by SMTP to ${found.listeners.join(" or ")}.`);
      const input = from.querySelector("input");
      if (input && !input.value && found.domains.length) input.value = `hello@${found.domains[0]}`;
    } catch (error) {
      fill(list, notice("bad", /** @type {Error} */ (error).message));
    }
  };
  check();
  return [
    card({ id: "test-message", title: "Send a test message" }, address, may("send")
      ? form(send, from, field("To", "to", { type: "email", required: true }), h("button.main", "Send"))
      : [h("p.quiet", "Sign in with an API key of the role operate or admin, or run this on a node:"),
        copyable("echo 'Subject: Test' | posthouse send --from SENDER RECIPIENT")]),
    card({ id: "checks", title: "Checks", hint: "The results of posthouse doctor, worst first",
      actions: button("Check again", check, "small") }, list),
  ];
}

/** @param {Record<string, string>} fields */
async function send({ from, to }) {
  const { messages } = await post("/v1/messages",
    { from, to: [to], subject: "A test of Posthouse", text: "If you read this, the relay works." });
  go(url(["messages", messages[0].id]));
}

/** @param {any[]} checks */
const checkTable = checks => table([
  { title: "Check", cell: ({ check }) => check },
  { title: "Result", cell: ({ level }) => badge(level, TONES[level]) },
  { title: "Finding", kind: "text", cell: ({ text, nodes, account, remedy, publish }) => h("div.problem-text",
    h("span", text, nodes.length > 0 && ` (on ${nodes.join(", ")})`, account && ` (account ${account})`),
    remedy && h("span.quiet", "Next: ", remedyText(remedy)), publish && copyable(publish)) },
], Object.keys(TONES).flatMap(level => checks.filter(one => one.level === level)));
