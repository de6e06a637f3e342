// The only way in which data enters the page: strings become text nodes, never markup.

/** @typedef {Node | string | number | boolean | null | undefined} Leaf */
/** @typedef {Leaf | Children} Child */
/** @typedef {Array<Child>} Children */
/** @typedef {Record<string, any>} Attributes */

/** Not the joiners U+200C and U+200D, which scripts and emoji need. */
const HIDING = /[\p{Cc}\p{Bidi_Control}\u2028\u2029\u00ad\u200b\u2060-\u2064\ufeff\u{e0000}-\u{e007f}]/gu;
const FOCUSABLE = "a[href], button, input, select, textarea, summary, [tabindex]";

/** @param {string} found */
const code = found => `\\u{${found.codePointAt(0)?.toString(16)}}`;

/**
 * One line, with characters that would hide or reorder the text around them as their codes.
 * @param {unknown} text
 */
export const visible = text => String(text ?? "").replace(/[\r\n\t]+/g, " ").replace(HIDING, code);

/**
 * As `visible`, but it keeps line ends and tabs. For a `pre`.
 * @param {string} text
 */
export function lines(text) {
  return document.createTextNode(text.replace(/\r\n/g, "\n")
    .replace(HIDING, found => "\n\t".includes(found) ? found : code(found)));
}

/**
 * Null, undefined and Booleans give nothing, so `condition && child` works.
 * @param {Child} child
 * @returns {Node[]}
 */
function nodes(child) {
  if (Array.isArray(child)) return child.flatMap(nodes);
  if (child instanceof Node) return [child];
  if (child === null || child === undefined || typeof child === "boolean") return [];
  return [document.createTextNode(visible(child))];
}

/**
 * @template {Element} T
 * @param {T} made
 * @param {string[]} classes
 * @param {(Child | Attributes)[]} parts
 */
function assemble(made, classes, parts) {
  for (const part of parts) {
    if (part?.constructor !== Object) {
      made.append(...nodes(/** @type {Child} */ (part)));
      continue;
    }
    for (const [name, value] of Object.entries(part)) {
      if (value === null || value === undefined) continue;
      if (name.startsWith("on")) made.addEventListener(name.slice(2), value);
      else if (name.startsWith("aria-")) made.setAttribute(name, visible(value));
      else if (name === "value") made.setAttribute(name, value);
      else if (value !== false) made.setAttribute(name, value === true ? "" : visible(value));
    }
  }
  made.classList.add(...classes.filter(Boolean));
  return made;
}

/**
 * An element: `h("p.quiet", {title: "…", onclick}, "text", child, [children])`.
 * @param {string} tag with its classes
 * @param {...(Child | Attributes)} parts
 */
export function h(tag, ...parts) {
  const [name, ...classes] = tag.split(".");
  return assemble(document.createElement(name), classes, parts);
}

/**
 * As `h`, for a drawing.
 * @param {string} tag
 * @param {...(Child | Attributes)} parts
 */
export function svg(tag, ...parts) {
  const [name, ...classes] = tag.split(".");
  return assemble(document.createElementNS("http://www.w3.org/2000/svg", name), classes, parts);
}

/**
 * Replaces all children.
 * @template {Element} T
 * @param {T} parent
 * @param {...Child} children
 */
export function fill(parent, ...children) {
  parent.replaceChildren(...nodes(children));
  return parent;
}

/**
 * How each child of `update` looked when it was made.
 * @type {WeakMap<Node, Node>}
 */
const originals = new WeakMap();

/**
 * @param {unknown} node
 * @returns {node is HTMLDetailsElement}
 */
const isDetails = node => node instanceof HTMLDetailsElement;

/**
 * As `fill`, for what is polled. A child that looks as before stays, with its selection and its
 * handlers. Otherwise its successor gets the keyboard's focus, and has the same details open.
 * @param {Element} parent
 * @param {...Child} children
 */
export function update(parent, ...children) {
  const focused = document.activeElement;
  const place = [...parent.querySelectorAll(FOCUSABLE)].findIndex(one => one === focused);
  const old = [...parent.childNodes];
  const wanted = nodes(children).map((node, at) => {
    if (node.parentNode === parent) return node;
    const [before, now] = [old[at], node].map(one => one instanceof Element ? [...one.querySelectorAll("*")] : []);
    // A lasting element, such as a chart, may have moved from the old child to the new one.
    if (old[at] && before.length === now.length && originals.get(old[at])?.isEqualNode(node)) return old[at];
    originals.set(node, node.cloneNode(true));
    const opened = [old[at], ...before].filter(isDetails).map(one => one.open);
    [node, ...now].filter(isDetails).forEach((one, index) => one.open = one.open || Boolean(opened[index]));
    return node;
  });
  for (const node of old) if (!wanted.includes(node)) node.remove();
  wanted.forEach((node, at) => {
    if (parent.childNodes[at] !== node) parent.insertBefore(node, parent.childNodes[at] ?? null);
  });
  if (place < 0 || !focused || focused === document.activeElement) return;
  // Only a control that says the same: Enter must not reach another row's button.
  /** @param {Element} one */
  const name = one => [one.tagName, one.textContent, one.getAttribute("href"),
    one.getAttribute("aria-label")].join();
  const controls = [...parent.querySelectorAll(FOCUSABLE)];
  const next = [controls[place], ...controls].find(one => one && name(one) === name(focused));
  if (next instanceof HTMLElement) next.focus({ preventScroll: true });
}

/**
 * The fields of a form that are not empty.
 * @param {HTMLElement} form
 * @returns {Record<string, string>}
 */
export function values(form) {
  return Object.fromEntries([...new FormData(/** @type {HTMLFormElement} */ (form))]
    .map(([name, value]) => [name, String(value).trim()]).filter(([, value]) => value));
}
