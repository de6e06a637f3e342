// Edits the cluster's settings: the nodes check the text, and the operator sees the difference.

import { Refusal, may, post, request } from "../core/api.js";
import { dialog } from "../core/dialog.js";
import { fill, h } from "../core/dom.js";
import { sentence } from "../core/format.js";
import { button, card, empty, heading, notice, toast } from "../core/parts.js";
import { url } from "../core/view.js";
import { ABOVE, changeList, currentName, reportStored } from "./settings.js";

/**
 * An unfinished text outlasts a look at another view. It stays in memory, because it may hold a
 * password.
 * @type {{base: number, original: string, text: string} | undefined}
 */
let draft;

addEventListener("beforeunload", event => {
  if (draft && draft.text !== draft.original) event.preventDefault();
});

/** @param {import("../core/view.js").View} view */
export async function editorPage(view) {
  const top = heading("Edit the settings", { above: ABOVE });
  if (!may("administer")) {
    return fill(view.root, top, card("", empty("Only the role admin may change the settings.")));
  }
  if (!draft || draft.text === draft.original) {
    const { version, text, written } = await view.get("/v1/config");
    draft = { base: version, original: written ?? text, text: written ?? text };
  }
  const own = draft;
  const area = /** @type {HTMLTextAreaElement} */ (h("textarea.settings-text", {
    "aria-label": "Settings as TOML", spellcheck: "false", autocapitalize: "none", autocomplete: "off",
    placeholder: "[delivery]\nexpire = \"3d\"", oninput: () => own.text = area.value }));
  area.value = own.text;
  const faults = h("div.stack", { role: "alert", id: "faults" });
  const position = h("small.quiet");
  const showLine = () => fill(position, `The cursor is in line ${area.value.slice(0, area.selectionStart).split("\n").length}.`);
  for (const event of ["keyup", "click", "select", "focus"]) area.addEventListener(event, showLine);
  // After a conflict, the operator must first confirm the colleague's changes.
  const next = h("span");
  const discard = () => {
    draft = undefined;
    view.reload();
  };
  const check = async () => {
    fill(faults);
    try {
      await checkAndStore(own);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      const conflict = error.status === 409 && await conflictNotice(own, faults, next, offerCheck);
      fill(faults, conflict || faultNotice(error.message, area));
      faults.scrollIntoView({ block: "nearest" });
    }
  };
  function offerCheck() {
    fill(next, button("Check and compare…", check, "main"));
  }
  offerCheck();
  fill(view.root, top, card({ id: "editor", title: own.base ? `Based on version ${own.base}` : "First version",
    hint: ["Leave a value such as ", h("code", "cluster:…"), " unchanged to keep that file or secret. To add a ",
      "file, use ", h("code", "posthouse config set"), "."] },
  area, position, faults, h("div.row", next, button("Discard changes", discard),
    h("a", { href: url(["cluster", "settings", "effective"], { show: "all" }) }, "Keys and defaults"))));
}

/** @param {{base: number, text: string}} own */
async function checkAndStore({ base, text }) {
  const plan = await post("/v1/config/apply", { text, base, dry_run: true });
  if (plan.unchanged || !base && !text.trim()) return toast("Nothing differs from the stored settings.", "info");
  /** @type {any[]} */
  const nodes = plan.nodes;
  const notes = nodes.flatMap(({ name, verdict, overrides }) => [
    ...verdict === "unreached" ? [`Node ${name} is unreachable. It applies the settings when it returns.`] : [],
    ...overrides.map((/** @type {string} */ key) => `On node ${name}, a local file overrides this setting: ${currentName(key)}`)]);
  const accepting = nodes.filter(node => node.verdict === "accepts").map(node => node.name);
  const done = await dialog({
    title: "Store these changes?", verb: "Store for all nodes", danger: plan.opens_relaying.length > 0,
    body: [changeList({ ...plan, warnings: [...plan.warnings, ...notes] }),
      h("p.quiet", `Checked by ${accepting.length > 1 ? "the nodes" : "node"} ${accepting.join(", ")}.`)],
    act: () => post("/v1/config/apply", { text, base }),
  });
  if (!done) return;
  draft = undefined;
  reportStored(done);
}

/**
 * Each fault that names a line gets a button that selects the line.
 * @param {string} reason
 * @param {HTMLTextAreaElement} area
 */
function faultNotice(reason, area) {
  /** @param {number} number */
  const select = number => {
    const lines = area.value.split("\n");
    const start = lines.slice(0, number - 1).reduce((sum, line) => sum + line.length + 1, 0);
    area.focus();
    area.setSelectionRange(start, start + (lines[number - 1]?.length ?? 0));
    area.scrollTop = area.scrollHeight * (number - 1) / lines.length - area.clientHeight / 2;
  };
  return notice("bad", reason.split("\n").map(line => {
    const [, number, what] = line.match(/^cluster settings:(\d+): (.*)$/) ?? [];
    // The console has no --force.
    return number ? h("p", button(`Line ${number}`, () => select(Number(number)), "small"), " ", what)
      : h("p", sentence(line.replace(/ With --force,.*/, "")));
  }));
}

/**
 * Shows what a colleague has stored since the text was loaded. Null if no version has come between.
 * @param {{base: number}} own
 * @param {HTMLElement} faults
 * @param {HTMLElement} next holds the main button
 * @param {() => void} offerCheck
 */
async function conflictNotice(own, faults, next, offerCheck) {
  const { version, by } = await request("GET", "/v1/config");
  if (version === own.base) return null;
  const difference = await request("GET", "/v1/config/changes", { query: { version, base: own.base } });
  const proceed = () => {
    own.base = version;
    fill(faults, notice("info", `The next check compares your text with version ${version}.`));
    offerCheck();
  };
  fill(next, button("I have copied them", proceed, "main"));
  return [
    notice("warn", h("b", `Version ${version} was stored meanwhile, by ${by}. `),
      "Your text lacks these changes, so it was not stored. Copy them into your text, or discard your changes."),
    changeList(difference)];
}
