// The console's entry point: signs the user in, draws the menu, and shows the view for the URL.
//
// `enter` asks `/v1/whoami` for the caller's role, and shows the sign-in form if the node refuses.
// The menu lists only the sections that the role may use. Whenever the URL's fragment changes,
// `route` ends the current view and starts the next one. For example, `#/providers` loads the
// module of that section and calls its `show`. See Docs/Internals/Access.md#console.

import { ALL_ACCOUNTS, Refusal, actFor, hasOnlyInbox, isSignedInByProxy, isWholePlatform, may, request, session } from "./api.js";
import { fill, h } from "./dom.js";
import { sentence } from "./format.js";
import { button, card, empty, field, form, heading, icon, link, notice, toast, toasts } from "./parts.js";
import { SECTIONS } from "./sections.js";
import { storeToken, storedToken, watchToken } from "./storage.js";
import { View, go, url } from "./view.js";

const main = h("main", { tabindex: -1 });
const menu = h("nav", { id: "menu", "aria-label": "Sections" });
const brand = () => [h("img", { src: "icon.svg", alt: "", width: 26, height: 26 }), "Posthouse"];
const allowed = () => SECTIONS.filter(section => hasOnlyInbox() ? section.name === "messages" : may(section.permission));

/** @type {View | undefined} */
let current;
/** @type {Map<string, Promise<unknown>>} */
const styles = new Map();

/** @param {string} href */
function addStyle(href) {
  if (!styles.has(href)) {
    styles.set(href, new Promise(done =>
      document.head.append(h("link", { rel: "stylesheet", href, onload: done, onerror: done }))));
  }
  return styles.get(href);
}

function home() {
  const { dev, role, account } = session.caller;
  if (dev && may("read_content")) return ["messages", "inbox"];
  return [role === "support" ? "messages" : account ? "senders" : "overview"];
}

async function route() {
  if (!menu.isConnected) return;
  const isFirst = !current;
  session.messageAccount = "";
  current?.ending.abort();
  if (session.token === storedToken()) storeToken(session.token);
  if (!new View(location.hash).section) history.replaceState(null, "", url(home()));
  const view = current = new View(location.hash);
  fill(menu, allowed().map(({ name, title }) => h("a",
    { href: url([name]), "aria-current": name === view.section ? "page" : null },
    icon(name), h("span", title))));
  fill(main, view.warning, view.root).setAttribute("aria-busy", "true");
  scrollTo(0, 0);
  if (!isFirst) main.focus({ preventScroll: true });
  try {
    await show(view);
  } catch (error) {
    if (view.signal.aborted) return;
    if (!(error instanceof Refusal)) console.error(error);
    fill(view.warning, notice("bad", sentence(/** @type {Error} */ (error).message), " ",
      button("Try again", () => location.reload(), "small")));
  }
  if (view === current) main.removeAttribute("aria-busy");
}

/** @param {View} view */
async function show(view) {
  const section = SECTIONS.find(({ name }) => name === view.section);
  if (!section || !allowed().includes(section)) {
    return fill(view.root, heading(section?.title ?? "No such page"), card("", empty(
      section ? `Your ${session.caller.sso ? "role" : "API key"} may not see this. ` : "", link(url([]), "Go to the first page"))));
  }
  const module = await section.load().catch(error => {
    throw error instanceof TypeError && /module/.test(error.message) ? new Refusal("The node does not answer.", 0) : error;
  });
  if (module.style) await addStyle(module.style);
  if (!view.signal.aborted) await module.show(view);
}

function signOut() {
  storeToken(null);
  actFor("");
}

/** A platform sees the console of one of its accounts, or of all of them together. */
async function showAccountChoice(refusal = "") {
  const { accounts } = await request("GET", "/v1/accounts");
  document.title = "Choose an account · Posthouse";
  fill(document.body, h("main", { id: "door" }, h("h1.brand", brand()),
    card("Choose an account", refusal && notice("bad", sentence(refusal)),
      form(({ account }) => actFor(account),
        field("Account", "account", { list: "accounts", required: true, wide: true }),
        h("button.main", "Open")),
      h("datalist", { id: "accounts" }, accounts.map((/** @type {any} */ { name }) => h("option", name))),
      h("div.row", button("All accounts", () => actFor(ALL_ACCOUNTS), "small"),
        button("Sign out", signOut, "small")))), toasts);
  document.querySelector("input")?.focus();
}

function showFrame() {
  const { name, role, account } = session.caller;
  const search = form(({ q }) => q && go(url(["messages"], { q })), { id: "find", role: "search" },
    icon("search"), h("input", { name: "q", type: "search", placeholder: "Find a message",
      "aria-label": "Find a message", "aria-keyshortcuts": "/", autocapitalize: "none",
      autocomplete: "off", spellcheck: "false" }), h("kbd", "/"));
  addEventListener("hashchange", () => /** @type {HTMLFormElement} */ (search).reset());
  const who = session.token
    ? [h("span", h("b", name), h("small", role), account && h("small", account)),
      role === "platform" && button("Switch", () => (history.replaceState(null, "", "#/"), actFor("")), "small"),
      button("Sign out", signOut, "small")]
    : isSignedInByProxy() ? [h("span", h("b", name), h("small", role), account && h("small", account)),
      button("Sign out", () => toast(`A proxy has signed you in as ${name}, so you must sign out there. `
        + "If your browser asked for a password, close the browser.", "info"), "small")]
    : session.caller.dev ? [h("span", h("b", "Test mail"), h("small", "No mail is delivered.")),
      hasOnlyInbox() && button("Sign in", () => showDoor(""), "small")]
    : [h("span", h("b", "Not signed in"), h("small", "read-only")),
      button("Sign in", () => showDoor(""), "small")];
  fill(document.body, h("button.skip", { onclick: () => main.focus() }, "Skip to the content"),
    h("aside", h("a.brand", { href: url([]) }, brand()), search, menu, h("div", { id: "who" }, who)),
    main, toasts);
  route();
}

/** @param {string} refusal */
function showDoor(refusal) {
  current?.ending.abort();
  if (session.token === storedToken()) storeToken(null);
  session.token = null;
  session.caller.role = null;
  document.title = "Sign in · Posthouse";
  const readiness = h("p.quiet", { id: "readiness" });
  const signIn = form(({ token }) => {
    session.token = token;
    return enter();
  }, field("API key or admin token", "token",
    { id: "token", type: "password", autocomplete: "current-password", required: true, wide: true }),
  h("button.main", "Sign in"));
  fill(document.body, h("main", { id: "door" }, h("h1.brand", brand()),
    card("Sign in", h("div", { role: "alert" }, refusal && notice("bad", sentence(refusal))),
      refusal.startsWith("single sign-on") && h("p", "Ask an administrator to correct this, or sign in with an API key."),
      signIn,
      h("p.quiet", "An operator creates an API key with ", h("code", "posthouse key create"), "."),
      h("p.quiet", "All tabs of this browser keep the key until you sign out, or for 12 hours without use.")), readiness), toasts);
  signIn.querySelector("input")?.focus();
  showReadiness(readiness);
}

/**
 * A node is briefly not ready during an election, so the line is renewed while it is shown.
 * @param {HTMLElement} line
 */
function showReadiness(line) {
  if (!line.isConnected) return;
  fetch("readyz")
    .then(answer => answer.ok, () => false)
    .then(isReady => {
      fill(line, isReady ? "This node is accepting mail." : "This node is not accepting mail.");
      setTimeout(() => showReadiness(line), 3000);
    });
}

/** Only the proxy can sign the person in again, and loading the page leads there. */
function showSessionEnd() {
  current?.ending.abort();
  fill(document.body, h("main", { id: "door" }, h("h1.brand", brand()),
    card("Your session has ended", h("div.row", button("Sign in again", () => location.reload(), "main")))));
}

async function enter() {
  const hasToken = Boolean(session.token);
  session.onEnd = () => {};
  try {
    session.caller = await request("GET", "/v1/whoami");
    if (session.caller.role === "platform") {
      storeToken(session.token);
      if (!session.account) return await showAccountChoice();
      if (isWholePlatform()) session.caller.account = `platform:${session.caller.name.toLowerCase()}`;
      else session.caller = await request("GET", "/v1/whoami");
    }
  } catch (error) {
    const { status, message } = /** @type {Refusal} */ (error);
    if (status === 404 && session.caller.role === "platform") return showAccountChoice(message);
    if (status === 401 || status === 403) return showDoor(hasToken || message.startsWith("single sign-on") ? message : "");
    // Behind a proxy, a loopback port refuses the host's name unless a key comes with it.
    if (status === 400 && !hasToken && !message.includes("--host")) return showDoor("");
    // Neither yes nor no, so the token is kept.
    return fill(document.body, h("main", { id: "door" }, h("h1.brand", brand()),
      card("", notice("bad", sentence(message)), h("div.row",
        button("Try again", enter, "main"), hasToken && button("Sign out", signOut)))));
  }
  if (!allowed().length) {
    return showDoor(hasToken ? `an API key with the role ${session.caller.role} may not read mail or `
      + `the cluster; use one with the role ${session.caller.account ? "manage" : "read"}` : "");
  }
  session.onEnd = refusal => session.caller.sso ? showSessionEnd() : showDoor(session.token ? refusal.message : "");
  if (hasToken) storeToken(session.token);
  showFrame();
}

/**
 * `posthouse demo` prints a link that signs in: `#key=TOKEN`. Only on loopback, since elsewhere a
 * stranger's link could lead people into the stranger's account. A tunnel is on loopback too, so it
 * asks before it replaces a key.
 */
function takeKey() {
  const token = location.hash.match(/^#key=(.+)$/)?.[1];
  if (!token) return false;
  history.replaceState(null, "", "#/");
  if (["127.0.0.1", "localhost", "[::1]"].includes(location.hostname)
    && (!session.token || session.token === token || confirm("Sign out, and use the key in this link?"))) {
    session.token = token;
    storeToken(token);
  }
  return true;
}

addEventListener("hashchange", () => takeKey() ? location.reload() : route());
addEventListener("keydown", event => {
  const isTyping = event.target instanceof Element && event.target.closest("input, select, textarea, dialog");
  if (event.key !== "/" || isTyping || event.ctrlKey || event.metaKey) return;
  event.preventDefault();
  /** @type {HTMLElement | null} */ (document.querySelector("#find input"))?.focus();
});
watchToken(() => storedToken() !== session.token && location.reload());
takeKey();
enter();
