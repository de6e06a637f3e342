// The page Source addresses of the section Providers: each address's state, with pause and resume.

import { may, post } from "../core/api.js";
import { dialog } from "../core/dialog.js";
import { fill, h, update } from "../core/dom.js";
import { count, counted, operand, shellWord, time } from "../core/format.js";
import { button, card, field, heading, link, remedyText, stateBadge, table, tabs, toast } from "../core/parts.js";
import { url } from "../core/view.js";

/** @typedef {import("../core/view.js").View} View */

const PAUSE_MS = 5000;
const SHOWN = 50;

/** @param {string} current */
export const providerTabs = current => tabs([["Providers", url(["providers"])],
  ["Source addresses", url(["providers"], { page: "sources" })]], current);

/** @param {View} view */
export async function showSources(view) {
  const list = h("div");
  await view.every(PAUSE_MS, async () => {
    const { sources } = await view.get("/v1/sources");
    const shown = view.query.addresses === "all" ? sources : sources.slice(0, SHOWN);
    update(list, card({ id: "sources", title: "All source addresses", hint: ["Worst first. To check their DNS records, "
      + "run ",
      h("code", "posthouse dns"), "."],
      actions: shown.length < sources.length
        && link(view.urlWith({ addresses: "all" }), `Show all ${count(sources.length)}`) },
    sourceTable(view, shown)));
  });
  fill(view.root,
    heading("Providers", { below: "If a provider refuses one of your addresses, its mail moves to another address of the same pool." }),
    providerTabs("Source addresses"), list);
}

/** @param {View} view @param {any[]} sources */
const sourceTable = (view, sources) => table([
  { title: "Address", cell: source => [h("b", source.source), h("small.quiet.sites-below", place(source))] },
  { title: "State", kind: "tight", cell: source => stateBadge(source.state) },
  { title: "Restrictions", kind: "text", cell: restrictions },
  ...may("operate_cluster") ? [{ title: "", kind: "actions", cell: (/** @type {any} */ source) => [
    source.state !== "paused" && button("Pause…", () => pause(view, source.source), "small"),
    source.state !== "open" && button("Resume…", () => resume(view, source.source), "small")] }] : [],
], sources, { empty: "No node has a source address." });

/** @param {{source: string, pools: string[], nodes: string[]}} source */
function place({ source, pools, nodes }) {
  if (!nodes.length) return "no node has this address any more";
  if (source.startsWith("node ")) return "the machine's default address";
  return [pools.length > 0 && `Pool: ${pools.join(", ")}`, `Node: ${nodes.join(", ")}`].filter(Boolean).join(" · ");
}

/** @param {any} source */
function restrictions({ restrictions: all, restriction_count: total }) {
  if (!total) return h("span.quiet", "No refusal is known.");
  /** @param {any} one */
  const item = one => h("div",
    h("div", one.sentence.replace(/^(an|it|its|mail|only) /, (/** @type {string} */ word) =>
      word[0].toUpperCase() + word.slice(1)), one.one_client && ", so far for the mail of one client", "."),
    one.reply && h("small.mono.sites-below", one.reply),
    one.cause !== "operator" && h("small.sites-below", h("b", "Next: "), remedyText(one.remedy)),
    h("small.quiet.sites-below", one.since && ["Since ", time(one.since), ". "],
      one.next_probe && ["A message may test the address from ", time(one.next_probe), "."]));
  return h("div.site-reasons", all.map(item),
    total > all.length && h("small.quiet", counted(total - all.length, "more restriction")));
}

/** @param {string} source */
const argument = source => operand(source.replace(/^node /, ""));

/** @param {View} view @param {string} source */
async function pause(view, source) {
  const done = await dialog({
    title: `Pause ${source}?`, verb: "Pause",
    command: ({ provider }) =>
      `posthouse source pause ${provider ? `--provider ${shellWord(provider)} ` : ""}${argument(source)}`,
    body: [h("p", "No mail leaves from this address until you resume it. Its mail moves to the other addresses ",
      "of its pool, and waits if all of them are paused."),
    field("Only for this provider", "provider", { placeholder: "gmail.com", hint: "Leave it empty for all providers." })],
    act: ({ provider }) => post("/v1/sources/pause", { source, provider }),
  });
  if (!done) return;
  toast(done.pool_paused ? `${source} is paused. No address of its pool is left, so that mail waits.` : `${source} is paused.`);
  await view.refresh();
}

/** @param {View} view @param {string} source */
async function resume(view, source) {
  const done = await dialog({
    title: `Resume ${source}?`, verb: "Resume", command: `posthouse source resume ${argument(source)}`,
    body: h("p", "This ends all pauses and restrictions of the address. If providers still refuse it, ",
      "it is restricted again."),
    act: () => post("/v1/sources/resume", { source }),
  });
  if (!done) return;
  toast(`${source} is resumed.`);
  await view.refresh();
}
