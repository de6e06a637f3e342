// A message's HTML, in a frame that runs no script and loads nothing except requested pictures.
//
// The frame's sandbox and its own content policy see to that. This code removes what they leave
// open: hints to connect ahead, and links. Never add `allow-scripts`: the frame has our origin.

import { fill, h } from "../core/dom.js";
import { counted } from "../core/format.js";

const REMOVED = "script, link, meta, base, iframe, frame, frameset, object, embed, template, video, audio, source, track, set, animate";
const ADDRESSES = ["href", "xlink:href", "poster", "action", "formaction", "ping", "autofocus"];
const PICTURE_ADDRESSES = ["src", "srcset", "background"];
const REMOTE = /^\s*(https?:)?\/\//i;
const REMOTE_BACKGROUND = /(url\(|background=)[^/<>)]{0,16}\/\//i;
const LINKS_MAX = 200;
const BACKGROUNDS_MAX = 20;
const HEIGHT = { least: 120, most: 1200 };

/**
 * RFC 2392. Mail programs ignore the case.
 * @param {string} text
 */
const folded = text => text.replace(/%([0-7][\da-f])/gi, (_, code) => String.fromCharCode(parseInt(code, 16))).toLowerCase();

/**
 * The parts that `cid:` can name. A browser tells a picture's format from its bytes.
 * @param {any[]} attachments
 */
const picturesOf = attachments => new Map(attachments.filter(one => one.content).map(one => [folded(`cid:${one.content_id}`),
  `data:${/^image\/[\w.+-]+$/.test(one.content_type) ? one.content_type : "image/png"};base64,${one.content}`]));

/**
 * The parts that the HTML uses as its pictures.
 * @param {string} html @param {any[]} attachments
 */
export function embedded(html, attachments) {
  const names = new Set(html.match(/cid:[^'"()<>\s]+/gi)?.map(folded));
  return attachments.filter(one => one.content && names.has(folded(`cid:${one.content_id}`)));
}

/** @param {string} html @param {Map<string, string>} pictures */
function withBackgrounds(html, pictures) {
  let left = BACKGROUNDS_MAX;
  return html.replace(/(url\(['"]?)(cid:[^'"()\s]+)/gi, (all, start, name) =>
    left-- > 0 ? start + (pictures.get(folded(name)) ?? name) : all);
}

/**
 * @param {Document} parsed @param {Map<string, string>} pictures @param {boolean} loadsPictures
 * @returns {{links: Map<string, string>, blocked: number}} each link has its text
 */
function disarm(parsed, pictures, loadsPictures) {
  // Named elements hide the members of their form and their document, so we take the prototypes'.
  const all = (/** @type {string} */ selector) => Document.prototype.querySelectorAll.call(parsed, selector);
  const { getAttribute, getAttributeNames, removeAttribute } = Element.prototype;
  const links = new Map();
  let blocked = 0;
  for (const one of all(REMOVED)) one.remove();
  for (const one of all("a[href], area[href]")) {
    const target = one.getAttribute("href")?.trim() ?? "";
    one.setAttribute("title", target);
    if (/^https?:\/\//i.test(target) && !links.get(target)) links.set(target, one.textContent?.trim().slice(0, 100));
  }
  const sources = [...all("img")].map(one => ({ one, source: one.getAttribute("src")?.trim() ?? "" }));
  for (const one of all("*")) {
    for (const name of getAttributeNames.call(one)) {
      const isBlocked = PICTURE_ADDRESSES.includes(name) && !(loadsPictures && REMOTE.test(getAttribute.call(one, name) ?? ""));
      if (isBlocked || name.startsWith("on") || ADDRESSES.includes(name)) removeAttribute.call(one, name);
    }
  }
  for (const { one, source } of sources) {
    const own = /^data:image\//i.test(source) ? source : pictures.get(folded(source));
    if (own) one.setAttribute("src", own);
    else if (!one.hasAttribute("src")) blocked += 1;
  }
  return { links, blocked };
}

/** @param {string} target */
export const outsideLink = (target, text = target) => h("a", { href: target, target: "_blank", rel: "noopener noreferrer" }, text);

/**
 * @param {string} html @param {any[]} attachments
 * @param {{isPhone: boolean, loadsPictures: boolean, offer: import("../core/dom.js").Child}} options
 *   `offer` is shown if the message has remote pictures that are not loaded
 */
export function sandbox(html, attachments, { isPhone, loadsPictures, offer }) {
  const pictures = picturesOf(attachments);
  const notes = h("div.stack");
  const frame = /** @type {HTMLIFrameElement} */ (h(isPhone ? "iframe.phone" : "iframe",
    { sandbox: "allow-same-origin", src: `messages/sandbox.html${loadsPictures ? "?pictures" : ""}`, title: "The message's HTML" }));
  frame.addEventListener("load", () => {
    const page = frame.contentDocument;
    if (!page?.defaultView) return void fill(notes, h("p.quiet", "The browser has refused the frame for the HTML."));
    const { documentElement: root, head, body } = page;
    // The nodes are moved as they are. Written out and read again, they might become others.
    const parsed = new page.defaultView.DOMParser().parseFromString(withBackgrounds(html, pictures), "text/html");
    const { links, blocked } = disarm(parsed, pictures, loadsPictures);
    const part = (/** @type {string} */ name) => Document.prototype.querySelector.call(parsed, name);
    head.append(...part("head")?.children ?? []);
    body.replaceWith(part("body") ?? "");
    const fit = () => frame.height = String(Math.min(HEIGHT.most, Math.max(HEIGHT.least, root.scrollHeight + 2)));
    fit();
    let width = frame.clientWidth;
    new ResizeObserver(() => {
      if (frame.clientWidth !== width) requestAnimationFrame(fit);
      width = frame.clientWidth;
    }).observe(frame);
    Promise.allSettled([...root.querySelectorAll("img")].map(one => one.decode())).then(fit);
    fill(notes, blocked > 0 && h("p.quiet", `${counted(blocked, "picture")} not loaded.`),
      offer && !loadsPictures && (blocked > 0 || REMOTE_BACKGROUND.test(html)) && h("div", offer),
      links.size > 0 && h("details.links", { open: links.size <= 3 }, h("summary", counted(links.size, "link")),
        h("ul", [...links].slice(0, LINKS_MAX).map(([target, text]) =>
          h("li", text && text !== target && h("span", `${text}: `), outsideLink(target))),
        links.size > LINKS_MAX && h("li", "…"))));
  }, { once: true });
  return [frame, notes];
}
