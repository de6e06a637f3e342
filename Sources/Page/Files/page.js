// Sign-in, and the start of the page's parts. See Docs/Guides/Page.md.

import { showCluster, showStatus } from "./cluster.js";
import { ask, byId, onSubmit, repeat, say, session, span } from "./common.js";
import { startHistory } from "./history.js";
import { startQueue } from "./queue.js";

const PAUSE_MS = 2000;
const PATIENCE_MS = 5000;

/** When the node last showed its status; null: never. */
let answeredAt = null;

/** Who is signed in, as `v1/whoami` says. */
function enter(caller) {
  // Without a key or token, the node lets a browser only read.
  const mayChange = Boolean(session.token) && caller.permissions.includes("operate_account");
  byId("door").hidden = true;
  byId("inside").hidden = false;
  byId("sign-out").hidden = !session.token;
  byId("use-key").hidden = Boolean(session.token);
  if (!session.token) say("access", "Read-only: sign in with a key to change mail here");
  else if (caller.key) say("access", `${caller.name} (${mayChange ? caller.role : "read-only"})`);
  startQueue(mayChange);
  startHistory();
}

/** Without access, only the node's readiness is known. */
async function showDoor(refusal) {
  const needsToken = refusal.status === 401;
  if (session.token) say("why", `Not signed in: ${refusal.message}.`);
  else if (!needsToken) say("why", refusal.message);
  session.token = null;
  if (answeredAt) return location.reload();
  if (byId("door").hidden) {
    byId("door").hidden = false;
    byId("token").focus();
  }
  const response = await fetch("readyz", { signal: AbortSignal.timeout(PATIENCE_MS) });
  if (response.ok) showStatus("This node takes mail", "good");
  else showStatus("This node takes no mail", "bad", (await response.text()).replace("_", " "));
}

async function refresh() {
  const token = session.token;
  try {
    const cluster = await ask("v1/cluster", { patience: PATIENCE_MS });
    const caller = answeredAt ? null : await ask("v1/whoami", { patience: PATIENCE_MS });
    if (!answeredAt) enter(caller);
    answeredAt = Date.now();
    showCluster(cluster);
  } catch (error) {
    if (error.status !== 401 && error.status !== 403) throw error;
    // The refusal of an earlier request says nothing about a token that was entered since.
    if (token === session.token) await showDoor(error);
  }
}

async function poll() {
  try {
    await refresh();
    byId("stale").hidden = true;
  } catch (error) {
    showStatus("Unknown", "plain", answeredAt
      ? `The figures below are ${span((Date.now() - answeredAt) / 1000)} old.` : "");
    say("stale", `${error.message} Any other node shows the same cluster.`);
    byId("stale").hidden = false;
  }
}

onSubmit("sign-in", form => {
  session.token = byId("token").value.trim();
  form.reset();
  if (answeredAt) location.reload();
  else poll();
});
byId("use-key").onclick = () => {
  byId("door").hidden = false;
  byId("token").focus();
};
byId("sign-out").onclick = () => {
  session.token = null;
  location.reload();
};
repeat(PAUSE_MS, poll);
