// The content of a queued or kept message, its downloads, and Resend.

import { hasOnlyInbox, may, path, post, request, session } from "../core/api.js";
import { dialog } from "../core/dialog.js";
import { fill, h, lines } from "../core/dom.js";
import { bytes, count, counted, sentence, shellWord, time } from "../core/format.js";
import { button, card, choice, empty, facts, field, link, notice } from "../core/parts.js";
import { url } from "../core/view.js";
import { embedded, outsideLink, sandbox } from "./sandbox.js";

const DOWNLOAD_MS = 600000;
const LINKS_MAX = 200;
const VALUE_MAX = 300;
const NAMED_MAX = 5;
const RAW_BYTES_MAX = 500000;

/** @param {string} target @param {string} name */
async function download(target, name) {
  const content = await request("GET", target, { patience: DOWNLOAD_MS, read: response => response.blob() });
  // A blob has our origin, so its type must be one that no browser shows.
  const href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60000);
}

/** @param {string[]} addresses @param {string} why */
const leftOut = (addresses, why) => addresses.length > 0 && notice("warn", "Left out: ",
  h("b", addresses.slice(0, NAMED_MAX).join(", ")),
  addresses.length > NAMED_MAX && ` and ${count(addresses.length - NAMED_MAX)} more`, `. ${why}`);

/** @param {any} content @param {string | undefined} to the recipient that is shown @param {Element} news */
async function resend(content, to, news) {
  const all = content.resend_to;
  const everyone = content.waiting.length > 0 ? `${count(all.length)} of its ${count(content.recipients)} recipients`
    : `all ${count(all.length)} recipients`;
  const stillQueued = "The original message is still in the queue.";
  const chosen = (/** @type {Record<string, string>} */ given) => to && !given.all ? [to] : undefined;
  const answer = await dialog({ title: "Send this message again?", verb: "Resend",
    body: [h("p", "A new message with the same content goes to ", h("b", to ?? everyone), "."),
      to && all.length > 1 && field(`Also send it to ${counted(all.length - 1, "other recipient")}`, "all", { type: "checkbox" }),
      leftOut(content.waiting, stillQueued)],
    command: given => `posthouse message resend ${content.id}${chosen(given) ? ` --to=${shellWord(to ?? "")}` : ""}`,
    act: given => post(path`/v1/messages/${content.id}/resend`, { to: chosen(given) }) });
  if (!answer) return;
  const { id } = answer.messages[0];
  const suppressed = answer.messages.flatMap((/** @type {any} */ one) => one.status === "suppressed" ? [one.to] : []);
  fill(news, h("div.stack", notice("good", "Queued again as ", link(url(["messages", id]), id), "."),
    leftOut(answer.waiting, stillQueued), leftOut(suppressed, "Mail to them is suppressed.")));
}

/** @param {string} text */
const linked = text => text.split(/(https?:\/\/[!#-;=?-~]*[\w/=-])/)
  .map((part, at) => at % 2 && at < 2 * LINKS_MAX ? outsideLink(part) : lines(part));

/** @param {any} content @param {string} name */
const cutNotice = (content, name) => content.cut.includes(name)
  && notice("warn", "Only the beginning is shown. The .eml file contains the whole message.");

/** @param {string} id */
function raw(id) {
  const place = h("div.stack");
  request("GET", path`/v1/messages/${id}/raw`, { patience: DOWNLOAD_MS, read: response => response.blob() })
    .then(async whole => fill(place, cutNotice({ cut: whole.size > RAW_BYTES_MAX ? ["raw"] : [] }, "raw"),
      h("pre", { tabindex: 0 }, lines((await whole.slice(0, RAW_BYTES_MAX).text()).replace(/\r\n/g, "\n")))))
    .catch(error => fill(place, notice("bad", sentence(error.message))));
  return place;
}

/** @param {string} id */
async function remove(id) {
  await request("DELETE", "/v1/messages", { query: { id } });
  location.assign(url(["messages", "inbox"]));
}

/** @param {any} content */
function forms(content) {
  /** @type {[string, string][]} */
  const titles = [["html", "HTML"], ["phone", "Phone"], ["text", "Text"], ["header", "Header"], ["raw", "Raw"]];
  const source = (/** @type {string} */ form) => form === "phone" ? "html" : form;
  const offered = titles.filter(([name]) => content[source(name)] !== null);
  let loadsPictures = false;
  const place = h("div.stack");
  /** @param {string} form */
  const redraw = form => /** @type {HTMLElement} */ (draw(form).querySelector("[aria-pressed=true]")).focus();
  /** @param {string} form */
  const preview = form => sandbox(content.html, content.attachments, { isPhone: form === "phone", loadsPictures,
    offer: session.caller.dev && button("Load remote pictures", () => {
      loadsPictures = true;
      redraw(form);
    }, "small") });
  /** @param {string} form */
  const shown = form => form === "raw" ? raw(content.id) : source(form) === "html" ? preview(form)
    : form === "text" ? content.text.trim() ? h("pre", { tabindex: 0 }, linked(content.text)) : empty("The text is empty.")
      : h("pre", { tabindex: 0 }, content.header.map((/** @type {any} */ one) => h("div", h("b", `${one.name}: `), one.value)));
  /** @param {string} form @returns {HTMLElement} */
  const draw = form => fill(place, h("div", choice("Form", offered, form, redraw)),
    cutNotice(content, source(form)), shown(form));
  return draw(offered[0][0]);
}

/** @param {string} id @param {any[]} parts @param {string} label */
const files = (id, parts, label) => h("ul.attachments", { "aria-label": label }, parts.map(one => h("li",
  button([h("span", one.name ?? one.file), h("small.quiet", bytes(one.size))],
    () => download(path`/v1/messages/${id}/parts/${one.part}`, one.file)))));

/** @param {any} content @param {any} about @param {boolean} waits */
function loaded(content, about, waits) {
  const news = h("div.news", { role: "status" });
  const all = content.resend_to;
  const to = [about.to, about.original_to].find(one => all.includes(one)) ?? (all.length === 1 ? all[0] : undefined);
  /** @param {string} name @returns {[string, import("../core/dom.js").Child]} */
  function pair(name) {
    const value = content.header.find((/** @type {any} */ one) => one.name.toLowerCase() === name.toLowerCase())?.value;
    return [name, value && h("bdi", value.length > VALUE_MAX ? `${value.slice(0, VALUE_MAX)}…` : value)];
  }
  // On a real relay, a click by the staff would unsubscribe the recipient.
  const unsubscribe = session.caller.dev && content.header.find((/** @type {any} */ one) => /^list-unsubscribe$/i.test(one.name))
    ?.value.replace(/\s/g, "").match(/<(https?:[^>]+)>/)?.[1];
  const pictures = embedded(content.html ?? "", content.attachments);
  const attached = content.attachments.filter((/** @type {any} */ one) => !pictures.includes(one));
  return card({ id: "content", title: "Content", hint: content.kept_until && ["Kept until ", time(content.kept_until), "."],
    actions: [button("Download .eml", () => download(path`/v1/messages/${content.id}/raw`, `${content.id}.eml`)),
      session.caller.dev && (may("administer") || hasOnlyInbox()) && button("Delete", () => remove(content.id), "danger"),
      may("resend") && !waits && all.length > 0 && button("Resend…", () => resend(content, to, news), "main")] },
  news, facts([...["Subject", "From", "Reply-To", "To", "Cc"].map(pair),
    ["Recipients", hasOnlyInbox() && content.to.join(", ")],
    ["Unsubscribe", unsubscribe && outsideLink(unsubscribe, "Open the link")],
    ["Attached", attached.length > 0 && files(content.id, attached, "Attachments")]]),
  cutNotice(content, "attachments"), forms(content),
  pictures.length > 0 && h("details", h("summary", counted(pictures.length, "embedded picture")),
    files(content.id, pictures, "Embedded pictures")));
}

/**
 * Content may be kept for longer than its events. Resolves with null if it is not.
 * @param {import("../core/view.js").View} view @param {string} id
 */
export const contentAlone = (view, id) => view.get(path`/v1/messages/${id}/content`)
  .then(content => loaded(content, {}, false), error => [403, 404].includes(error.status) ? null : Promise.reject(error));

/**
 * Each read is audited. Who opens a waiting message may only want to know why it waits, so its
 * content needs a click.
 * @param {import("../core/view.js").View} view @param {any} about an event, or a message of the queue
 * @param {boolean} waits
 */
export function contentCard(view, about, waits) {
  const place = h("div");
  const show = async () => fill(place, loaded(await view.get(path`/v1/messages/${about.id}/content`), about, waits));
  /** @param {string} hint */
  const offer = hint => fill(place, card({ id: "content", title: "Content", hint,
    actions: button("Show the content", async () => (await show()).querySelector("button")?.focus()) }));
  if (session.caller.test && !about.test) return place;
  if (waits && !about.test) return offer("The audit log records who reads it.");
  show().catch(error => [403, 404].includes(error.status)
    ? fill(place, h("p.quiet", { id: "unkept" }, error.status === 404 ? "The content of this message is not kept."
      : "The content of this message is kept. Reading it requires the role support."))
    : offer(sentence(error.message)));
  return place;
}
