// The section Messages: #/messages, #/messages/queue, #/messages/inbox and #/messages/ID.

import { hasOnlyInbox } from "../core/api.js";
import { showCaught, showInbox } from "./inbox.js";
import { showMessage } from "./message.js";
import { showQueue } from "./queue.js";
import { showSearch } from "./search.js";

export const style = "messages/messages.css";

/** @param {import("../core/view.js").View} view */
export function show(view) {
  const [page] = view.path;
  if (page === "inbox") return showInbox(view);
  if (hasOnlyInbox()) return page ? showCaught(view, page) : showInbox(view);
  return !page ? showSearch(view) : page === "queue" ? showQueue(view) : showMessage(view, page);
}
