// Asks before a change, and shows the node's refusal where it can be mended.

import { fill, h, values } from "./dom.js";
import { sentence } from "./format.js";
import { busy, button, copyable, notice } from "./parts.js";

/** @typedef {import("./dom.js").Child} Child */

/**
 * Resolves with what `act` gave (true for nothing), or with undefined if it was cancelled. If `act`
 * throws, the dialog stays open and says why. Without `act`, it only shows `body`.
 * @param {object} options
 * @param {string} options.title
 * @param {Child} [options.body] may have fields
 * @param {string | ((values: Record<string, string>) => string)} [options.command] the same at a terminal
 * @param {string} [options.verb] the button's title
 * @param {boolean} [options.danger] it cannot be undone: the button is red, and has not the focus
 * @param {(values: Record<string, string>) => unknown} [options.act]
 * @returns {Promise<any>}
 */
export function dialog({ title, body, command, verb = "OK", danger = false, act }) {
  const refusal = h("div", { role: "alert" });
  const line = h("div");
  const box = document.createElement("dialog");
  const cancel = button(act ? "Cancel" : "Close", () => box.close());
  const confirm = act && h(danger ? "button.main.danger" : "button.main", verb);
  const form = h("form.stack", h("h2", { id: "question" }, title), body,
    command ? h("div", h("small.quiet", "Equivalent command"), line) : null,
    refusal, h("footer.row", cancel, confirm));
  const showCommand = () =>
    command && fill(line, copyable(typeof command === "string" ? command : command(values(form))));
  showCommand();
  form.addEventListener("input", showCommand);
  (form.querySelector("input, select, textarea") ?? (danger ? cancel : confirm ?? cancel))
    .setAttribute("autofocus", "");
  box.setAttribute("aria-labelledby", "question");
  document.body.append(fill(box, form));
  box.showModal();
  return new Promise(resolve => {
    const leave = () => box.close();
    addEventListener("hashchange", leave);
    box.addEventListener("close", () => {
      removeEventListener("hashchange", leave);
      box.remove();
      if (!form.hasAttribute("aria-busy")) resolve(undefined);
    });
    form.addEventListener("submit", event => {
      event.preventDefault();
      busy(form, async () => {
        const result = await act?.(values(form));
        box.close();
        resolve(result ?? true);
      }, reason => {
        fill(refusal, notice("bad", sentence(reason)));
        // Closed while the request was under way: its failure must still be seen.
        if (!box.open) document.body.appendChild(box).showModal();
      });
    });
  });
}
