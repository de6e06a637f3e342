// The section Senders.

import { fill } from "../core/dom.js";
import { heading } from "../core/parts.js";

/** @param {import("../core/view.js").View} view */
export function show(view) {
  fill(view.root, heading("Senders"));
}
