// The versions of the cluster's settings, what each has changed, and the way back.

import { may, post } from "../core/api.js";
import { dialog } from "../core/dialog.js";
import { fill, h, lines, update } from "../core/dom.js";
import { counted, time } from "../core/format.js";
import { badge, button, card, copyable, empty, field, form, heading, link, notice, table, toast } from "../core/parts.js";
import { go, url } from "../core/view.js";

/** @typedef {import("../core/view.js").View} View */

const PAUSE_MS = 30000;
const VALUE_CHARACTERS = 2000;
/** @type {[string, string][]} */
export const ABOVE = [["Cluster", url(["cluster"])], ["Settings", url(["cluster", "settings"])]];

/**
 * The API reports the settings of providers under their stored names, with "site".
 * @param {string} key
 */
export const currentName = key => key.replace(/^(brake\.reporting_)?site/, "$1provider");

/** @param {number | string} version */
const versionURL = version => url(["cluster", "settings", version]);

/** @param {View} view */
export async function settingsPage(view) {
  const [current, further, list, reloads] = [h("div"), h("div"), h("div"), h("div")];
  await view.every(PAUSE_MS, async () => {
    const [{ versions }, { annotations }, { text, written, files }] = await Promise.all([
      view.get("/v1/config/history"), view.get("/v1/annotations", { since: "30d" }), view.get("/v1/config")]);
    update(current, text ? h("pre.settings-current", { tabindex: 0 },
      lines(written ?? text)) : empty("No command has stored a setting."));
    update(further, files && h("p.quiet", `Further settings come from ${files.join(", ")}. `,
      "Change those in their files. The effective values include them."));
    update(list, versions.length ? versionTable(versions) : empty("The first change of a setting creates a version."));
    const rows = annotations.filter((/** @type {any} */ one) => one.kind === "reload").slice(-20).reverse();
    update(reloads, rows.length > 0 && card({ id: "reloads", title: "Reloads that changed a node",
      hint: "A change of a machine's own keys, such as its listeners, creates no version" }, table([
      { title: "Node", cell: one => one.subject }, { title: "Reloaded", cell: one => time(one.time) }], rows)));
  });
  return [card({ id: "current", title: "Stored settings", hint: "For all nodes, without secrets",
    actions: [link(versionURL("effective"), "Effective values"),
      may("administer") && h("a.button.main", { href: versionURL("edit") }, "Edit the settings")] }, current, further),
  card({ id: "versions", title: "Versions", hint: "Newest first" }, list), reloads];
}

/**
 * The stored summary says "apply" for every kind of edit, and names each key by its whole path.
 * @param {string} summary
 */
function plainSummary(summary) {
  const [, verb, keys, opens] = summary.match(/^(apply|files): (.*?)(; opens relaying)?$/) ?? [];
  if (!keys) return summary;
  const names = keys.replace(/(\w+)\["([^"]*)"\][\w.#]*/g, "$1 $2").split(", ");
  return `${verb === "files" ? "Files changed" : "Changed"} ${[...new Set(names)].join(", ")}${opens ? "; lets more clients send or sign in" : ""}`;
}

/** @param {any[]} versions */
const versionTable = versions => table([
  { title: "Version", kind: "tight", cell: one => `Version ${one.version}` },
  { title: "Change", kind: "text", cell: one => [one === versions[0] && [badge("newest", "info"), " "], plainSummary(one.summary)] },
  { title: "By", kind: "text", cell: one => one.by },
  { title: "Time", kind: "tight", cell: one => time(one.time) },
], versions, { href: one => versionURL(one.version) });

/** @param {View} view @param {string} number */
export async function versionPage(view, number) {
  fill(view.root, heading(`Version ${number}`, { above: ABOVE }));
  const [{ versions }, difference] = await Promise.all([view.get("/v1/config/history"),
    view.get("/v1/config/changes", { version: number, base: view.query.base })]);
  /** @type {any[]} */
  const all = versions;
  const at = all.findIndex(one => one.version === difference.version);
  const [own, earlier] = [all[at], all[at + 1]];
  const isOfFiles = own.summary.startsWith("files");
  const back = may("administer") && [
    earlier && !isOfFiles && button(at === 0 ? "Undo this change…" : "Undo this and all later changes…",
      () => rollBack(earlier.version), "main"),
    at > 0 && button("Return to this version…", () => rollBack(own.version))];
  const others = all.filter(one => one !== own);
  const compare = others.length > 1 && form(({ base }) => go(view.urlWith({ base })),
    field("Compare with", "base", { value: String(difference.base),
      options: others.map(one => [String(one.version), `version ${one.version}`]) }), h("button", "Compare"));
  fill(view.root,
    heading(`Version ${own.version}`, { above: ABOVE, beside: at === 0 && badge("newest", "info"),
      below: ["Stored by ", h("span", own.by), " at ", time(own.time), "."],
      actions: back }),
    isOfFiles && notice("info", "The nodes' files have made this version. To undo it, revert those files and reload the nodes."),
    card({ id: "difference", actions: compare,
      title: difference.base ? `Changes since version ${difference.base}` : "All of its settings" },
    changeList(difference),
    difference.omitted > 0 && h("p.quiet", `${counted(difference.omitted, "more change")} in:`,
      copyable(`posthouse config show ${own.version}`))));
}

/** @param {string} value */
const cut = value => value.length > VALUE_CHARACTERS ? `${value.slice(0, VALUE_CHARACTERS)}…` : value;

/** @param {{changes: any[], opens_relaying: string[], warnings?: string[]}} difference */
export function changeList({ changes, opens_relaying: opens, warnings = [] }) {
  /** @param {"del" | "ins"} tag @param {any} change @param {string} value */
  const line = (tag, change, value) => h(`${tag}.${tag === "del" ? "bad" : "good"}`,
    h("b", tag === "del" ? "−" : "+"), h("span", h("span", currentName(change.key)), " = ", h("span", cut(value))),
    tag === "ins" && change.needs_restart && h("small.quiet", "after a restart"));
  return [
    opens.map(text => notice("warn", h("b", "This opens relaying: "), text)),
    warnings.map(text => notice("warn", text)),
    changes.length ? h("div.settings-lines", changes.map(change => change.old === change.new
      ? h("div", h("b", "~"), h("span", `${currentName(change.key)}: ${change.note}`))
      : [change.old !== null && line("del", change, change.old), change.new !== null && line("ins", change, change.new)]))
      : empty("There are no differences.")];
}

/**
 * Shows a dry run, and stores only if nobody has changed the settings since.
 * @param {number} version
 */
async function rollBack(version) {
  const plan = await post("/v1/config/rollback", { version, dry_run: true });
  if (plan.unchanged) return toast(`The settings are those of version ${version} already.`, "info");
  /** @type {string[]} */
  const restored = plan.restored_access ?? [];
  const opens = plan.opens_relaying.filter((/** @type {string} */ text) => !restored.includes(text));
  const done = await dialog({
    title: `Return to version ${version}?`, verb: "Store for all nodes", danger: opens.length + restored.length > 0,
    command: ({ restore }) => `posthouse config rollback ${version}${restore ? " --restore-access" : ""}`,
    body: [h("p", "This is stored as a new version, with the files and certificates of the old one."),
      restored.length > 0 && [
        notice("warn", h("b", "This restores access that has ended:"), h("ul", restored.map(text => h("li", text)))),
        field("Restore this access", "restore", { type: "checkbox", required: true })],
      changeList({ ...plan, opens_relaying: opens })],
    act: ({ restore }) => post("/v1/config/rollback", { version, base: plan.base, restore_access: restore ? true : undefined }),
  });
  if (done) reportStored(done);
}

/**
 * Says what the nodes have made of a new version, and opens the version's page.
 * @param {any} done
 */
export function reportStored(done) {
  for (const { name, verdict, faults, restart } of done.nodes) {
    if (verdict !== "applied") toast(`Node ${name} has not applied it: ${faults.join("; ") || verdict}`, "warn");
    else if (restart.length) toast(`Restart node ${name} for ${restart.join(", ")}.`, "warn");
  }
  toast(`Version ${done.version} is stored.`);
  go(versionURL(done.version));
}

/** @param {View} view */
export async function effectivePage(view) {
  const { node, values, restart } = await view.get("/v1/config/effective");
  const isAll = view.query.show === "all";
  fill(view.root, heading("Effective values", { above: ABOVE, below: `On node ${node}, without secrets.` }),
    restart.length > 0 && notice("warn", `These settings take effect only after a restart: ${restart.join(", ")}`),
    card({ id: "values", title: isAll ? "All values" : "Values that are set explicitly",
      actions: link(view.urlWith({ show: isAll ? null : "all" }), isAll ? "Hide the defaults" : "Show the defaults") },
    table([
      { title: "Key", kind: "text", cell: one => h("code", currentName(one.key)) },
      { title: "Value", kind: "text", cell: one => h("code", cut(one.value)) },
      { title: "From", kind: "text", cell: one => h("span.quiet", one.origin) },
    ], values.filter((/** @type {any} */ one) => isAll || one.origin !== "default"))));
}
