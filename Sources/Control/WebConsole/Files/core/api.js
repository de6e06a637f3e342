// Requests to the node that served the console, and who makes them.

import { storedToken } from "./storage.js";

/** @typedef {Record<string, string | number | boolean | null | undefined>} Query */
/**
 * @typedef {object} Caller what `/v1/whoami` says
 * @property {string} name
 * @property {string | null} key
 * @property {string | null} role
 * @property {string | null} account
 * @property {boolean} [test]
 * @property {boolean} [dev]
 * @property {boolean} [sso]
 * @property {string[]} permissions
 */

const PATIENCE_MS = 40000;
const CHANGING = ["send", "operate_account", "operate_cluster", "manage_keys", "administer",
  "resend", "erase", "lift_bounces"];

/** The header `Date` has whole seconds, and takes time to arrive. */
const CLOCK_SLACK_MS = 30000;
let clockOffsetMs = 0;

/** Now, by the node's clock if the browser's is wrong. */
export const nodeTime = () => Date.now() + clockOffsetMs;

/** A refusal of the node; with the status 0, no answer. */
export class Refusal extends Error {
  /**
   * @param {string} reason
   * @param {number} status
   * @param {any} [document] the `posthouse.error/1`
   */
  constructor(reason, status, document) {
    super(reason);
    this.status = status;
    this.document = document;
    /** @type {string | undefined} */
    this.code = document?.error;
  }
}

export const session = {
  /** @type {Caller} */
  caller: { name: "", key: null, role: null, account: null, permissions: [] },
  token: storedToken(),
  /** The account for which a platform's key acts in this tab. */
  account: sessionStorage.getItem("account"),
  /** The account of the open message, while a platform sees all its accounts. */
  messageAccount: "",
  /**
   * Called when the node no longer takes the token.
   * @type {(refusal: Refusal) => void}
   */
  onEnd: () => {},
};

/** What a platform chooses in place of an account's name to see all its accounts. */
export const ALL_ACCOUNTS = "*";

export const isWholePlatform = () => session.caller.role === "platform" && session.account === ALL_ACCOUNTS;

/** @param {string} account for which a platform acts from now on; empty: none */
export function actFor(account) {
  if (account) sessionStorage.setItem("account", account);
  else sessionStorage.removeItem("account");
  location.reload();
}

/** Whether a proxy signs the requests in: it names the person, or adds a key or the admin token. */
export const isSignedInByProxy = () =>
  !session.token && Boolean(session.caller.sso || session.caller.key || session.caller.name === "token");

/**
 * Whether the caller has a permission. Without a credential, the node lets a browser only read.
 * @param {string} permission
 */
export function may(permission) {
  return session.caller.permissions.includes(permission)
    && (Boolean(session.token || session.caller.dev) || isSignedInByProxy() || !CHANGING.includes(permission));
}

/** From beyond loopback and without an API key, `posthouse dev` serves only the caught mail. */
export const hasOnlyInbox = () => Boolean(session.caller.dev) && may("read_kept") && !may("read_account");

/**
 * `?a=1&b=2` without the empty members, or nothing. The node reads "+" as itself, as in addresses,
 * so URLSearchParams would not do.
 * @param {Query} [members]
 */
export function queryText(members = {}) {
  const pairs = Object.entries(members).filter(([, value]) => (value ?? "") !== "")
    .map(([name, value]) => `${encodeURIComponent(name)}=${encodeURIComponent(String(value))}`);
  return pairs.length ? `?${pairs.join("&")}` : "";
}

/**
 * A template whose values are escaped: path`/v1/accounts/${name}`.
 * @param {TemplateStringsArray} texts
 * @param {...(string | number)} names
 */
export const path = (texts, ...names) => String.raw(texts, ...names.map(encodeURIComponent));

/**
 * Reads the lines of a long request, and returns the answer that follows them.
 * @param {Response} response
 * @param {(done: number) => void} onLine
 */
async function afterProgress(response, onLine) {
  const reader = /** @type {ReadableStream} */ (response.body).getReader();
  const decoder = new TextDecoder();
  let text = "", status = 0;
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    text += decoder.decode(piece.value, { stream: true });
    for (let end = text.indexOf("\n"); !status && end >= 0; end = text.indexOf("\n")) {
      const line = JSON.parse(text.slice(0, end));
      text = text.slice(end + 1);
      status = line.status ?? 0;
      onLine(line.done ?? 0);
    }
  }
  return new Response(text, { status });
}

/**
 * The answer's JSON. Throws a `Refusal`.
 * @param {string} method
 * @param {string} target such as `/v1/cluster`
 * @param {{query?: Query, body?: unknown, signal?: AbortSignal, patience?: number, accept?: string,
 *   read?: (response: Response) => Promise<any>, onProgress?: (done: number) => void}} [options]
 *   `read` replaces the reading of JSON; `onProgress` gets the count of a long change
 * @returns {Promise<any>}
 */
export async function request(method, target, options = {}) {
  const { query, body, signal, patience = PATIENCE_MS, read } = options;
  const token = session.token;
  /** @type {Record<string, string>} */
  const headers = body === undefined ? {} : { "Content-Type": "application/json" };
  // A foreign page cannot add this field, so it proves that the request is from the console.
  if (session.caller.dev) headers["Posthouse-Client"] = "console";
  if (options.accept) headers.Accept = options.accept;
  if (method !== "GET") headers["Posthouse-Progress"] = "true";
  // A header carries bytes, and the token may be any UTF-8.
  const bytes = String.fromCharCode(...new TextEncoder().encode(token ?? ""));
  if (token) headers.Authorization = `Bearer ${bytes}`;
  const account = isWholePlatform() ? session.messageAccount : session.account;
  if (session.caller.role === "platform" && account) {
    headers["Posthouse-Account"] = encodeURIComponent(account);
  }
  const ending = new AbortController();
  const end = () => ending.abort();
  let timer = setTimeout(end, patience);
  signal?.addEventListener("abort", end);
  if (signal?.aborted) end();
  try {
    // Relative, so that a proxy may serve the console below a path.
    let response = await fetch(`.${target}${queryText(query)}`,
      { method, headers, body: JSON.stringify(body), signal: ending.signal });
    const offsetMs = Date.parse(response.headers.get("Date") ?? "") - Date.now();
    clockOffsetMs = Math.abs(offsetMs) > CLOCK_SLACK_MS ? offsetMs : 0;
    if (response.headers.get("Content-Type") === "application/vnd.posthouse.progress") {
      response = await afterProgress(response, done => {
        clearTimeout(timer);
        timer = setTimeout(end, patience);
        options.onProgress?.(done);
      });
    }
    if (response.ok) return await (read ? read(response) : response.json());
    const answer = await response.json().catch(() => undefined);
    const refusal = new Refusal(
      answer?.reason ?? `The node responded with status ${response.status}.`, response.status, answer);
    // A proxy whose session has ended answers with its own sign-in page.
    const isProxyPage = session.caller.sso && !answer && response.status === 403;
    if ((response.status === 401 || isProxyPage) && token === session.token) session.onEnd(refusal);
    throw refusal;
  } catch (error) {
    throw error instanceof Refusal ? error : new Refusal("The node does not answer.", 0);
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener("abort", end);
  }
}

/**
 * @param {string} target
 * @param {unknown} [body]
 */
export const post = (target, body = {}) => request("POST", target, { body });
