// Saves all that a list's filter matches as a CSV file.

import { request } from "../core/api.js";
import { count } from "../core/format.js";
import { button, toast } from "../core/parts.js";

/** The browser holds the file in memory. */
export const EXPORT_MAX = 100000;

/** @param {Response} response */
const read = async response => ({ text: await response.text(), next: response.headers.get("Posthouse-Next") });

/**
 * @param {import("../core/view.js").View} view
 * @param {string} name of the file
 * @param {string} target
 * @param {import("../core/api.js").Query} query
 */
export function exportButton(view, name, target, query) {
  return button("Export CSV", async () => {
    // Without this mark, Excel does not take the file for UTF-8.
    const parts = ["\uFEFF"];
    let rows = 0;
    /** @type {string | null} */
    let after = null;
    do {
      /** @type {{text: string, next: string | null}} */
      const page = await request("GET", target,
        { query: { ...query, after }, accept: "text/csv", signal: view.signal, read });
      parts.push(after ? page.text.slice(page.text.indexOf("\n") + 1) : page.text);
      rows += page.text.split("\n").length - 2;
      after = page.next;
    } while (after && rows < EXPORT_MAX);
    const href = URL.createObjectURL(new Blob(parts, { type: "text/csv" }));
    Object.assign(document.createElement("a"), { href, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60000);
    if (rows >= EXPORT_MAX) toast(`The file was cut off after ${count(rows)} rows. To export all rows, use the command `
      + "line with -o csv.", "warn");
  }, "small");
}
