// The sections of the console. A module is loaded when its section is first opened.

/**
 * @typedef {object} Section
 * @property {"overview" | "providers" | "messages" | "senders" | "cluster"} name begins its URLs
 * @property {string} title
 * @property {string} permission
 * @property {() => Promise<{show: (view: import("./view.js").View) => unknown, style?: string}>} load
 *   `style` is the path of a style sheet of its own
 */

/** @type {Section[]} */
export const SECTIONS = [
  { name: "overview", title: "Overview", permission: "read_cluster",
    load: () => import("../operator/overview.js") },
  { name: "providers", title: "Providers", permission: "read_cluster",
    load: () => import("../operator/providers.js") },
  { name: "messages", title: "Messages", permission: "read_account",
    load: () => import("../messages/messages.js") },
  { name: "senders", title: "Senders", permission: "read_account",
    load: () => import("../senders/senders.js") },
  { name: "cluster", title: "Cluster", permission: "read_cluster",
    load: () => import("../operator/cluster.js") },
];
