// A queued message's content, always as text. It is fetched only when somebody asks for it.

import { path, request } from "../core/api.js";
import { fill, h, lines } from "../core/dom.js";
import { bytes } from "../core/format.js";
import { button, card, choice, facts } from "../core/parts.js";

const BYTES_MAX = 256000;
const DEPTH_MAX = 8;

/** @typedef {{name: string, type: string, text: string | null}} Part */

/**
 * The first bytes, one in each character.
 * @param {Response} response
 */
async function start(response) {
  const reader = /** @type {ReadableStream<Uint8Array>} */ (response.body).getReader();
  let all = "";
  while (all.length <= BYTES_MAX) {
    const { done, value } = await reader.read();
    if (done) return all;
    all += Array.from(value.subarray(0, BYTES_MAX + 1), byte => String.fromCharCode(byte)).join("");
  }
  await reader.cancel();
  return all;
}

/** @param {string} raw @param {string} [charset] */
function decoded(raw, charset = "utf-8") {
  const all = Uint8Array.from(raw, one => one.charCodeAt(0));
  try {
    return new TextDecoder(charset).decode(all);
  } catch {
    return new TextDecoder().decode(all);
  }
}

/**
 * RFC 2045 §6.
 * @param {string} raw @param {string} encoding
 */
function unpacked(raw, encoding) {
  if (/^q/i.test(encoding)) {
    return raw.replace(/=\r?\n/g, "").replace(/=([\da-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
  }
  if (!/^b(ase64)?$/i.test(encoding)) return raw;
  const digits = raw.replace(/[^A-Za-z\d+/]/g, "");
  return atob(digits.length % 4 === 1 ? digits.slice(0, -1) : digits);
}

/**
 * RFC 2047.
 * @param {string} value
 */
const readable = value => decoded(value).replace(/\?=\s+=\?/g, "?==?").replace(/=\?([\w-]+)\?([bq])\?([^?]*)\?=/gi,
  (_, charset, encoding, text) => decoded(unpacked(text.replace(/_/g, " "), encoding), charset));

/** @param {string} raw a message, or one of its parts */
function split(raw) {
  const end = /(^|\n)\r?\n/.exec(raw);
  const head = raw.slice(0, end?.index).replace(/\r?\n[ \t]+/g, " ").split(/\r?\n/);
  /** @param {string} name in lower case */
  const header = name => head.find(line => line.toLowerCase().startsWith(`${name}:`))?.slice(name.length + 1).trim() ?? "";
  return { header, body: end ? raw.slice(end.index + end[0].length) : "" };
}

/** @param {string} value @param {string} name */
const parameter = (value, name) =>
  new RegExp(`;\\s{0,8}${name}\\*?=(?:"([^"]*)"|([^;\\s]*))`, "i").exec(value)?.slice(1).join("");

/** @param {string} raw @returns {Part[]} */
function parts(raw, depth = 0) {
  const { header, body } = split(raw);
  const stated = header("content-type") || "text/plain";
  const [type, boundary] = [stated.split(";")[0].trim().toLowerCase(), parameter(stated, "boundary")];
  if (type.startsWith("multipart/") && boundary && depth < DEPTH_MAX) {
    return `\n${body}`.split(`\n--${boundary}`).slice(1).filter(part => !part.startsWith("--"))
      .flatMap(part => parts(part.slice(part.indexOf("\n") + 1).replace(/\r$/, ""), depth + 1));
  }
  const name = readable(parameter(header("content-disposition"), "filename") ?? parameter(stated, "name") ?? "");
  return [{ name, type, text: name || !type.startsWith("text/") ? null
    : decoded(unpacked(body, header("content-transfer-encoding")), parameter(stated, "charset")) }];
}

/** @param {string} raw */
function asText(raw) {
  const [{ header }, all] = [split(raw), parts(raw)];
  const shown = all.find(part => part.type === "text/plain" && part.text !== null) ?? all.find(part => part.text !== null);
  const others = all.filter(part => part !== shown);
  return [facts([["Subject", readable(header("subject"))], ["From", readable(header("from"))],
    ["To", readable(header("to"))],
    ["Other parts", others.length > 0 && others.map(part => h("div", part.name || part.type))]]),
  shown && h("pre", { tabindex: 0 }, lines(shown.text ?? ""))];
}

/** @param {import("../core/view.js").View} view @param {string} id */
export function contentCard(view, id) {
  const place = h("div.stack");
  /** @param {string} raw @param {string} form */
  function draw(raw, form) {
    const first = raw.slice(0, BYTES_MAX);
    fill(place, h("div", choice("Form", [["text", "Text"], ["source", "Source"]], form, next => draw(raw, next))),
      form === "text" ? asText(first) : h("pre", { tabindex: 0 }, lines(decoded(first))),
      raw.length > BYTES_MAX && h("p.quiet", `These are the first ${bytes(BYTES_MAX)}. `,
        h("code", `posthouse queue cat ${id}`), " gives all."));
    /** @type {HTMLElement} */ (place.querySelector("[aria-pressed=true]")).focus();
  }
  fill(place, h("div", button("Show the content", async () =>
    draw(await request("GET", path`/v1/queue/${id}/body`, { signal: view.signal, read: start }), "text"))));
  return card({ id: "content", title: "Content", hint: "Kept only while the message waits. HTML is shown as text." }, place);
}
