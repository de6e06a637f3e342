// The section Providers: the list of sites, and the way to one of them.

import { fill, h, update } from "../core/dom.js";
import { count, counted } from "../core/format.js";
import { badge, card, field, form, heading, notice, stateBadge, table } from "../core/parts.js";
import { go, url } from "../core/view.js";
import { limitMeter, showSite, silence } from "./site.js";
import { providerTabs, showSources } from "./sources.js";

export const style = "operator/providers.css";

const PAUSE_MS = 5000;

/** @param {import("../core/view.js").View} view */
export async function show(view) {
  if (view.path.length) return showSite(view, view.path[0]);
  if (view.query.page === "sources") return showSources(view);
  const [list, hint, silent] = [h("div"), h("span"), h("div")];
  const lookUp = form(({ name }) => name && go(url(["providers", name])),
    field("Why does mail wait for a domain?", "name", { placeholder: "gmail.com", required: true, wide: true }),
    h("button", "Explain"));
  lookUp.classList.add("sites-look-up");
  await view.every(PAUSE_MS, async () => {
    const { sites, total, silent_nodes: nodes } = await view.get("/v1/sites");
    update(hint, total > sites.length
      ? `The ${sites.length} worst and largest of ${count(total)}` : "Worst first",
    ". Waiting counts deliveries, which may have many recipients each.");
    update(silent, nodes.length > 0 && notice("warn", silence(nodes)));
    update(list, siteTable(sites));
  });
  fill(view.root,
    heading("Providers", { below: "A provider is a group of domains that share one mail service's limits.",
      actions: lookUp }),
    providerTabs("Providers"), silent, card({ id: "sites", title: "All providers", hint }, list));
}

/** @param {any[]} sites */
const siteTable = sites => table([
  { title: "Provider", kind: "sites-name", cell: site => site.title },
  { title: "State", cell: site => h("div.sites-state", site.late > 0 && badge("late", "warn"), stateBadge(site.state),
    site.warming_up && badge("warming up", "info"), addresses(site)) },
  { title: "Waiting", kind: "number", cell: ({ queue }) => count(queue.due + queue.leased + queue.deferred) },
  { title: "Hourly rate", kind: "sites-rate", cell: limitCell },
  { title: "Delivered, 1h", kind: "number", cell: site => count(site.last_hour?.delivered) },
  { title: "Deferred, 1h", kind: "number optional", cell: site => count(site.last_hour?.deferred) },
  { title: "Failed, 1h", kind: "number", cell: site => count(site.last_hour?.failed) },
  { title: "Last reply", kind: "text", cell: ({ last_reply: last }) => last && h("span.quiet.clipped", last.reply) },
], sites, { href: site => url(["providers", site.site]), empty: "No provider has had mail in the last hour." });

/** @param {any} site */
const addresses = ({ addresses: all, addresses_stopped: stopped }) => stopped > 0 && all > 1
  && h("small.quiet", `${stopped} of ${counted(all, "address", "addresses")} stopped`);

/**
 * A provider without a rate may be limited by its connections.
 * @param {any} site
 */
function limitCell(site) {
  const { addresses: all, addresses_stopped: stopped, state, messages_per_hour: rate, connections } = site;
  if (stopped === all) return h("span.quiet", "no mail allowed");
  if (state !== "limited" || rate.allowed) return limitMeter(rate);
  return h("span", count(rate.used), h("span.quiet", ` (at most ${counted(connections.allowed, "connection")})`));
}
