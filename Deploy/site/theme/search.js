// search.js - the search box of the site.
//
// People paste whole error messages, which contain their own addresses and host names. Zensical's
// search and Pagefind require every word of a query, and therefore find nothing for such a text.
// This search ranks the sections that contain any of the words, with the formula BM25.

/**
 * @typedef {Record<"url" | "page" | "title" | "keywords" | "text", string>} Texts
 * @typedef {Texts & {weight: number}} Section
 * @typedef {Section & Record<"pageStems" | "titleStems" | "stems", string[]>} Entry
 */

const PAGES_MAX = 20;
const EXCERPT_WORDS = 30;
const LEADING_WORDS = 5;
const STOP_WORDS = new Set(`about after all an and any are as at be by can cannot do does for from
  get has have how if in into is it its me my no not of on or our should so that the their then
  there this to was we what when where which who why will with you your`.split(/\s+/));

/** @type {Map<string, string[]>} */
const synonyms = new Map();
/** @type {Map<string, string>} */
const knownStems = new Map();
/** @type {Promise<Entry[]> | undefined} */
let loading;

/**
 * Gives "retry", "retries" and "retried" the same stem.
 * @param {string} word
 */
function stemOf(word) {
  const stem = knownStems.get(word) ?? word
    .replace(/(?<=.[^s])s$/, "").replace(/(?<=...)(ing|ed|ion)$/, "")
    .replace(/(?<=..)e$/, "").replace(/(?<=..)y$/, "i").replace(/(?<=..)([a-z])\1$/, "$1");
  knownStems.set(word, stem);
  return stem;
}

/**
 * A name such as `relay.max_message` yields itself and its parts. A code such as 5.7.1 stays whole.
 * @param {string} text
 */
function stems(text) {
  return (text.toLowerCase().match(/\w+(\.\w+)*/g) ?? [])
    .flatMap((name) => /^([\d.]+|[a-z]+)$/.test(name)
      ? name : [...new Set([name, ...name.split("."), ...name.split(/[._]/)])])
    .filter((word) => word.length > 1 && !STOP_WORDS.has(word))
    .map(stemOf)
    .flatMap((stem) => synonyms.get(stem) ?? stem);
}

/** @returns {Promise<Entry[]>} */
async function load() {
  const data = await (await fetch(new URL("sections.json", import.meta.url))).json();
  for (const word in data.synonyms) synonyms.set(stemOf(word), stems(data.synonyms[word]));
  return data.all.map((/** @type {Section} */ section) => {
    const titleStems = stems(`${section.title} ${section.keywords}`);
    const pageStems = stems(section.page);
    return { ...section, pageStems, titleStems, stems: [...titleStems, ...stems(section.text)] };
  });
}

/**
 * Returns the stems of a query. An unfinished last word stands for the first stem that it begins.
 * @param {string} query
 * @param {Entry[]} entries
 */
function wantedStems(query, entries) {
  const wanted = [...new Set(stems(query))];
  const last = wanted.pop();
  if (!last) return [];
  if (entries.some((entry) => entry.stems.includes(last))) return [...wanted, last];
  const all = [...entries.map((entry) => entry.titleStems), ...entries.map((entry) => entry.stems)];
  return [...wanted, all.flat().find((stem) => stem.startsWith(last)) ?? last];
}

/**
 * Returns the share of the query's neighbouring words that are also close together in the text.
 * @param {string[]} wanted
 * @param {string[]} text
 */
function closeness(wanted, text) {
  const close = wanted.slice(1).filter((second, first) => text.some((stem, at) =>
    stem === wanted[first] && text.slice(Math.max(0, at - 2), at + 3).includes(second)));
  return close.length / Math.max(1, wanted.length - 1);
}

/**
 * Returns the best section of each page, the best page first.
 * @param {string} query
 * @param {string[]} wanted
 * @param {Entry[]} entries
 */
function rank(query, wanted, entries) {
  const averageLength = entries.reduce((sum, one) => sum + one.stems.length, 0) / entries.length;
  const rarities = wanted.map((stem) =>
    Math.log(entries.length / (0.5 + entries.filter((one) => one.stems.includes(stem)).length)));
  const matching = entries.filter((entry) => wanted.some((stem) => entry.stems.includes(stem)));
  const scored = matching.map((entry) => {
    // Length counts less than is usual, so that a long table of errors is found by one row.
    const damping = 1.2 * (0.6 + 0.4 * entry.stems.length / averageLength);
    const points = wanted.map((stem, at) => {
      const count = entry.stems.filter((other) => other === stem).length;
      return rarities[at] * (2.2 * count / (count + damping)
        + (entry.titleStems.includes(stem) ? 0.9 : 0) + (entry.pageStems.includes(stem) ? 0.3 : 0));
    });
    const share = points.filter(Boolean).length / wanted.length;
    // Whoever types the full name of a setting, a problem or a subcommand wants its entry.
    const names = [entry.title, entry.title.replace(/^(posthouse |\w+\.)/, "")];
    const isNamed = wanted.length > 1 && names.some((name) => name.toLowerCase() === query);
    const score = points.reduce((sum, one) => sum + one, 0) * entry.weight * Math.sqrt(share)
      * (1 + closeness(wanted, entry.stems)) * (isNamed ? 4 : 1);
    return { entry, score, file: entry.url.split("#")[0] };
  }).sort((a, b) => b.score - a.score);
  const files = scored.map(({ file }) => file);
  return scored.filter(({ file }, at) => files.indexOf(file) === at).map(({ entry }) => entry);
}

/**
 * @param {string} tag
 * @param {(string | Node)[]} children
 */
function element(tag, ...children) {
  const result = document.createElement(tag);
  result.append(...children);
  return result;
}

/**
 * Returns a link to the section, with the passage that has the most of the wanted stems.
 * @param {Entry} entry
 * @param {string[]} wanted
 */
function result(entry, wanted) {
  const words = entry.text.split(/(?<=\s)/);
  const matches = words.map((word) => stems(word).filter((stem) => wanted.includes(stem)));
  const counts = matches.map((match, at) =>
    match.length && new Set(matches.slice(at, at + EXCERPT_WORDS - LEADING_WORDS).flat()).size);
  const start = Math.max(0, counts.indexOf(Math.max(...counts)) - LEADING_WORDS);
  const excerpt = words.slice(start, start + EXCERPT_WORDS)
    .map((word, at) => matches[start + at].length ? element("mark", word) : word);
  const title = entry.url.includes("#") ? `${entry.page} › ${entry.title}` : entry.page;
  const link = element("a", element("strong", title), start ? "… " : "", ...excerpt);
  link.setAttribute("href", new URL(entry.url, import.meta.url).href);
  return link;
}

const button = element("button", "Search");
const input = Object.assign(document.createElement("input"), { ariaLabel: "Search the manual" });
const results = element("nav");
const dialog = document.createElement("dialog");
button.className = "open-search";
input.placeholder = "A task, a setting or an error message";
dialog.append(element("header", input, element("button", "Close")), results);
document.body.append(dialog);
document.querySelector("header nav")?.append(button);

async function search() {
  const typed = input.value;
  loading = loading ?? load();
  const entries = await loading;
  if (typed !== input.value) return;
  const wanted = wantedStems(typed, entries);
  const found = rank(typed.trim().toLowerCase(), wanted, entries).slice(0, PAGES_MAX);
  results.replaceChildren(...found.map((entry) => result(entry, wanted)));
  if (wanted.length && !found.length) results.append("No page matches.");
}

input.oninput = input.onfocus = () => search().catch(() => {
  loading = undefined;
  results.replaceChildren("The search could not load. It needs the site on a web server.");
});
button.onclick = () => dialog.showModal();
dialog.onclick = (/** @type {Event} */ event) => event.target === input || dialog.close();
dialog.onkeydown = (/** @type {KeyboardEvent} */ event) => {
  const stops = [input, ...results.querySelectorAll("a")];
  const at = stops.findIndex((stop) => stop === event.target);
  event.stopPropagation(); // The theme has its own keys, such as N for the next page.
  if (event.key === "ArrowDown") stops[at + 1]?.focus();
  else if (event.key === "ArrowUp") stops[at - 1]?.focus();
  else if (event.key === "Enter" && at === 0) stops[1]?.click();
  else return;
  event.preventDefault();
};
document.addEventListener("keydown", (event) => {
  if (event.key !== "/") return;
  event.preventDefault();
  dialog.showModal();
});
