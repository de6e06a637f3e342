// Parses the console's URLs, and ties requests and timers to the view that started them.
//
// A late answer must not draw into a page that the user has left. Each navigation therefore creates
// a `View`, whose requests and polls end with the next navigation. For example, `view.every(5000,
// work)` repeats `work` with pauses of 5 seconds, except while the tab is hidden. If a poll fails,
// the old figures stay, and a red bar shows the error and their age.

import { Refusal, queryText, request } from "./api.js";
import { h, update } from "./dom.js";
import { sentence, timeText } from "./format.js";
import { notice } from "./parts.js";

/** @typedef {import("./api.js").Query} Query */

/** A poll that takes longer says that the node does not answer. */
const PATIENCE_MS = 15000;

/**
 * `url(["providers", name], {range: "day"})` is `#/providers/NAME?range=day`.
 * @param {(string | number)[]} parts
 * @param {Query} [query]
 */
export const url = (parts, query) => `#/${parts.map(encodeURIComponent).join("/")}${queryText(query)}`;

/** @param {string} target from `url` */
export function go(target) {
  if (target !== location.hash) return location.assign(target);
  // What the view has noted for the way back is not wanted now.
  history.replaceState(null, "");
  dispatchEvent(new HashChangeEvent("hashchange"));
}

/**
 * A "%" that a person has typed stands for itself.
 * @param {string} text
 */
function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** @param {string} text @param {string} mark */
function cut(text, mark) {
  const at = text.indexOf(mark);
  return at < 0 ? [text, ""] : [text.slice(0, at), text.slice(at + 1)];
}

export class View {
  /** @param {string} hash */
  constructor(hash) {
    const [place, query] = cut(hash.replace(/^#\/?/, ""), "?");
    const [section = "", ...path] = place.split("/").filter(Boolean).map(decode);
    this.section = section;
    /** The parts of the URL after the section. */
    this.path = path;
    /** @type {Record<string, string>} */
    this.query = Object.fromEntries(
      query.split("&").filter(Boolean).map(pair => cut(pair, "=").map(decode)));
    /** The view draws into this. */
    this.root = h("div.view");
    /** Says why the figures are old. */
    this.warning = h("div", { id: "stale", role: "alert" });
    this.ending = new AbortController();
    this.signal = this.ending.signal;
    /** @type {Map<unknown, string>} */
    this.failures = new Map();
    /** @type {(() => Promise<void>)[]} */
    this.polls = [];
  }

  /**
   * A GET that ends with the view. Throws a `Refusal`.
   * @param {string} target
   * @param {Query} [query]
   */
  get(target, query) {
    return request("GET", target, { query, signal: this.signal, patience: PATIENCE_MS });
  }

  /**
   * Runs `work` now, and again after each pause while the view can be seen. If it throws, the view
   * says so until it succeeds. Resolves after the first run.
   * @param {number | (() => number)} pauseMs
   * @param {() => Promise<unknown>} work
   */
  every(pauseMs, work) {
    let [timer, doneAt, isOverdue, turn] = [0, 0, false, Promise.resolve()];
    const once = async () => {
      clearTimeout(timer);
      if (this.signal.aborted) return;
      try {
        await work();
        doneAt = Date.now();
        this.failures.delete(work);
      } catch (error) {
        if (this.signal.aborted) return;
        if (!(error instanceof Refusal)) console.error(error);
        const age = doneAt ? ` The data shown is from ${timeText(doneAt)}.` : "";
        this.failures.set(work, sentence(/** @type {Error} */ (error).message) + age);
      }
      const [failure] = this.failures.values();
      update(this.warning, failure && notice("bad", failure));
      const pause = typeof pauseMs === "number" ? pauseMs : pauseMs();
      timer = setTimeout(() => document.hidden ? isOverdue = true : run(),
        this.failures.has(work) ? Math.min(pause, PATIENCE_MS) : pause);
    };
    // One at a time, so that an older answer never replaces a newer one.
    const run = () => turn = turn.then(once);
    document.addEventListener("visibilitychange", () => {
      if (document.hidden || !isOverdue) return;
      isOverdue = false;
      run();
    }, { signal: this.signal });
    this.polls.push(run);
    return run();
  }

  /** Runs all work of `every` now, as after a change. */
  async refresh() {
    await Promise.all(this.polls.map(run => run()));
  }

  /**
   * This view's URL with other members of the query. Null removes one.
   * @param {Query} changes
   */
  urlWith(changes) {
    return url([this.section, ...this.path], { ...this.query, ...changes });
  }

  /**
   * Changes the query in the address bar and in `query`. The view goes on.
   * @param {Query} changes
   */
  remember(changes) {
    history.replaceState(null, "", this.urlWith(changes));
    this.query = new View(location.hash).query;
  }

  /** Begins the view anew. */
  reload() {
    go(location.hash);
  }
}
