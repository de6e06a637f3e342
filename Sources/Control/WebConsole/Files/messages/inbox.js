// The kept messages, the newest first, as they come.

import { hasOnlyInbox, may, request, session } from "../core/api.js";
import { dialog } from "../core/dialog.js";
import { fill, h, update } from "../core/dom.js";
import { bytes, count, counted, time } from "../core/format.js";
import { button, card, empty, field, form, heading, link, table, toast } from "../core/parts.js";
import { url } from "../core/view.js";
import { contentAlone } from "./content.js";
import { author, pick, top } from "./shared.js";

const POLL_MS = 1000;
/** A text search reads every message. */
const SEARCH_POLL_MS = 5000;

/** @type {Parameters<typeof table<any>>[0]} */
const COLUMNS = [
  { title: "Subject", kind: "text", cell: mail => h("bdi.clipped", mail.subject || "(no subject)") },
  { title: "To", cell: mail => [mail.to[0], mail.recipients > 1 && h("span.quiet", ` +${count(mail.recipients - 1)}`)] },
  { title: "From", kind: "optional", cell: author },
  { title: "Size", kind: "number optional", cell: mail => bytes(mail.size) },
  { title: "Accepted", kind: "tight", cell: mail => time(mail.accepted_at) }];

/** @param {import("../core/view.js").View} view */
async function clear(view) {
  const answer = await dialog({ title: "Delete all kept content?", verb: "Delete all", danger: true,
    body: h("p", "This deletes the content of all accounts, regardless of the filter. ",
      session.caller.dev ? "Queued mail, idempotency keys and suppression lists are also deleted."
        : "Queued mail and the history are not affected."),
    command: "posthouse message clear", act: () => request("DELETE", "/v1/messages") });
  if (!answer) return;
  toast(`Deleted ${counted(answer.messages, "message")}`);
  await view.refresh();
}

/** @param {import("../core/view.js").View} view */
export async function showInbox(view) {
  const filter = pick({ [view.query.q?.includes("@") ? "to" : "text"]: view.query.q, ...view.query }, ["to", "from", "subject", "text"]);
  const list = h("div.stack", { id: "inbox" });
  fill(view.root, hasOnlyInbox() ? heading("Inbox") : top("Inbox", {}), card("", form(given => location.assign(url(["messages", "inbox"], given)),
    field("To", "to", { value: filter.to, placeholder: "dana@example.org" }),
    field("From", "from", { value: filter.from }),
    field("Subject", "subject", { value: filter.subject }),
    session.caller.dev && field("Text", "text", { value: filter.text }), h("button.main", "Filter"),
    (may("administer") || hasOnlyInbox()) && button("Delete all…", () => clear(view), "danger")), list));
  await view.every(filter.text ? SEARCH_POLL_MS : POLL_MS, async () => {
    const { messages, next } = await view.get("/v1/messages", { ...filter, after: view.query.after });
    update(list, table(COLUMNS, messages, { href: mail => url(["messages", mail.id]),
      empty: Object.keys(filter).length > 0 ? "No mail matches." : "No mail yet. New mail appears here automatically." }),
    next && h("p", link(url(["messages", "inbox"], { ...filter, after: next }), "Older mail")));
  });
}

/**
 * Shows a message to a caller who may not read its events.
 * @param {import("../core/view.js").View} view @param {string} id
 */
export async function showCaught(view, id) {
  fill(view.root, heading(`Message ${id}`, { above: [["Inbox", url(["messages", "inbox"])]] }),
    await contentAlone(view, id) ?? card("", empty("This message does not exist, or has been deleted.")));
}
