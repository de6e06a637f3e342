// The users who sign in over SMTP: a list, and the ways to add, change and remove one.

import { may, path, request } from "../core/api.js";
import { dialog } from "../core/dialog.js";
import { fill, h, update } from "../core/dom.js";
import { operand, sentence, time } from "../core/format.js";
import { badge, button, card, copyable, facts, field, notice, table, toast } from "../core/parts.js";
import { PAGE_ROWS, SLOW_MS, about, pager } from "../senders/owner.js";

/** @typedef {import("../core/view.js").View} View */

/** @type {[string, string][]} */
const STREAMS = [["none", "Set by each message"], ["transactional", "Transactional"], ["bulk", "Bulk"]];
/** 32 characters that are not easily confused, because people type passwords into printers. */
const PASSWORD_ALPHABET = "abcdefghijkmnpqrstuvwxyz23456789";
const PASSWORD_CHARACTERS = 24;

/** @param {import("../senders/owner.js").Owner} owner */
export function showUsers(owner) {
  const { view } = owner;
  const list = h("div.stack");
  const mayChange = may("administer");
  fill(view.root, owner.top(), card({ id: "users", title: "SMTP users",
    hint: "Applications and devices that authenticate with a name and a password. A user's stream says whether its "
      + "mail is transactional or bulk.",
    actions: mayChange && button("Add a user", () => setPassword(view), "main") }, list));
  return view.every(SLOW_MS, async () => {
    /** @type {{users: any[], file: string | null, warnings: string[], next: string | null}} */
    const { users, file, warnings, next } = await view.get("/v1/users", { after: view.query.after, limit: PAGE_ROWS });
    update(list, warnings.map(text => notice("warn", capitalized(text))), table([
      { title: "Name", kind: "text", cell: user => [user.name, " ", (!user.usable || user.hash_fault)
        && badge("cannot authenticate", "bad")] },
      { title: "Stream", kind: "tight",
        cell: user => user.stream ? badge(user.stream) : h("span.quiet", "set by each message") },
      { title: "Password", kind: "text", cell: user => user.source === "file"
        ? h("span.quiet", "in the file ", h("code", file)) : user.changed && ["set ", time(user.changed)] },
      { title: "", kind: "actions", cell: user => mayChange && user.source === "cluster" && [
        about(button("New password", () => setPassword(view, user), "small"), user.name), " ",
        about(button("Change stream", () => setStream(view, user), "small"), user.name), " ",
        about(button("Remove", () => remove(view, user), "small.danger"), user.name)] },
    ], users, { empty: "No SMTP user yet." }), pager(view, next));
  });
}

/** @param {string} text */
const capitalized = text => sentence(text.replace(/^[a-z]+ /, word => word[0].toUpperCase() + word.slice(1)));

const randomPassword = () => [...crypto.getRandomValues(new Uint8Array(PASSWORD_CHARACTERS))]
  .map(byte => PASSWORD_ALPHABET[byte % PASSWORD_ALPHABET.length]).join("");

/** @param {View} view @param {{warnings: string[]}} change */
async function finish(view, change) {
  await view.refresh();
  // The list shows the warnings about this node already.
  const unseen = change.warnings.map(capitalized).filter(text => !view.root.textContent?.includes(text));
  for (const text of unseen) toast(text, "warn");
}

/** @param {View} view @param {any} [user] none: a new one */
async function setPassword(view, user) {
  const passwordField = field("Password", "password", { type: "password", autocomplete: "new-password",
    hint: "Leave it empty to get a random password." });
  // The values of a form are trimmed, but a password may end with a space.
  const typed = () => passwordField.querySelector("input")?.value;
  const random = randomPassword();
  const change = await dialog({
    title: user ? `New password for ${user.name}` : "Add an SMTP user", verb: user ? "Set the password" : "Add the user",
    body: [user ? h("p", "The old password stops working at once.") : field("Name", "name", { required: true }),
      passwordField, !user && field("Stream", "stream", { options: STREAMS })],
    act: async ({ name = user?.name, stream }) => {
      // The same request changes a password, which adding a user must not do by accident.
      if (!user && (await request("GET", "/v1/users", { query: { name } })).users.length) {
        throw Object.assign(new Error(`The user ${name} exists already.`), { status: 409 });
      }
      return request("PUT", path`/v1/users/${name}`,
        { body: { password: typed() || random, stream: stream === "none" ? undefined : stream } });
    } });
  if (!change) return;
  await finish(view, change);
  if (typed()) return toast(`The password of ${change.name} is set.`);
  await dialog({ title: `The password of ${change.name}`, body: [
    notice("warn", "Copy it now. It is shown only once."),
    h("div.senders-record", facts([["User", copyable(change.name)], ["Password", copyable(random)]]))] });
}

/** @param {View} view @param {any} user */
async function setStream(view, { name, stream }) {
  const change = await dialog({ title: `Stream of ${name}`, verb: "Save",
    body: field("Stream", "stream", { options: STREAMS, value: stream ?? "none",
      hint: "Applies to this user's messages that do not specify a stream." }),
    act: values => request("PUT", path`/v1/users/${name}`, { body: { stream: values.stream } }) });
  if (change) await finish(view, change);
}

/** @param {View} view @param {any} user */
async function remove(view, { name }) {
  const change = await dialog({ title: `Remove ${name}?`, verb: "Remove", danger: true,
    body: h("p", "This user can no longer authenticate. Mail that is already queued is still delivered."),
    command: `posthouse user remove ${operand(name)}`,
    act: () => request("DELETE", path`/v1/users/${name}`) });
  if (change) await finish(view, change);
}
