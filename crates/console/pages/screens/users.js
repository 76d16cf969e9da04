// Users with their grants and keys. A new key is shown once, and forgotten when the screen is left.

import { call, segment } from "../api.js";
import { h } from "../dom.js";
import { table } from "../parts/table.js";
import { Task } from "../parts/task.js";
import { button, card, choice, command, field, heading, loaded, muted, notice } from "../parts/widgets.js";
import { go, href, parameter } from "../place.js";
import { ONCE, forget, poll, refresh, whileShown } from "../poll.js";
import { clock, names, plural } from "../text.js";

/** @import { Source } from "../poll.js" */

/** @typedef {{id: string, created: string, sigv4?: boolean}} Key */
/** @typedef {{name: string, grants: string[], keys: Key[]}} User */

/** Each read is a line in the audit log, so the list is read again only after a change. */
const USERS = "v1/users";
const KINDS = ["plain", "signs for DynamoDB too"];
const GRANTS = "read:BUCKET, write:BUCKET, admin:BUCKET, channels:NAME, monitor or admin. A name may end in *.";

class Screen {
  task = new Task("main input");
  typed = { name: "", grants: "", grant: "", kind: KINDS[0], addedKind: KINDS[0] };
  /** @type {{user: string, key: string, accessKeyId?: string} | null} */
  issued = null;
  /** @type {string[]} The members that have not confirmed the last change. */
  unaware = [];

  /**
   * @param {string} method
   * @param {string[]} parts Of the path below the list.
   * @param {object} [request]
   */
  async change(method, parts, request) {
    const path = [USERS, ...parts.map((part) => segment(encodeURIComponent(part)))].join("/");
    const { json } = await call(method, path, { body: request && JSON.stringify(request) }).finally(() =>
      refresh(USERS),
    );
    if (json.key) this.issued = { user: json.user.name, key: json.key, accessKeyId: json.access_key_id };
    this.unaware = json.unaware;
  }
}

/** @param {string} text */
const wordsOf = (text) => text.split(/[\s,]+/).filter(Boolean);

export function users() {
  const screen = whileShown("users", () => new Screen());
  /** @type {Source<{users: User[]}>} */
  const source = poll(USERS, ONCE);
  const open = source.data?.users.find(({ name }) => name === parameter("name"));
  return h(
    "div.stack",
    {},
    heading("Users", "Who has a key, and what it allows."),
    issuedKey(screen),
    screen.unaware.length > 0 &&
      notice("warn", `Not confirmed by ${names(screen.unaware)}, where the old keys and grants hold until it is.`),
    screen.task.view(),
    source.error?.code === "change_refused"
      ? [notice("info", "This cluster is not secured, so it has no users yet."), command("torc cluster secure")]
      : loaded(source, ({ users }) => [open && userCard(screen, open), list(users), creation(screen)]),
  );
}

/** @param {Screen} screen */
function issuedKey(screen) {
  const { issued } = screen;
  if (issued === null) return null;
  return notice(
    "info",
    h("strong", {}, `The new key of ${issued.user}. `),
    "Copy it now: it is never shown again. ",
    issued.accessKeyId && `Its access key id is ${issued.accessKeyId}. `,
    button("Hide it", () => (screen.issued = null), "plain"),
    command(issued.key),
  );
}

/** @param {User[]} all */
function list(all) {
  const link = (/** @type {User} */ { name }) =>
    h("a.data", { href: href("users", { name }), onclick: () => scrollTo(0, 0) }, name);
  return card(
    "Users",
    plural(all.length, "user"),
    table(
      "Users",
      all,
      [
        ["Name", link],
        ["Grants", ({ grants }) => (grants.length > 0 ? h("span.data", {}, names(grants)) : muted("none"))],
        ["Keys>", ({ keys }) => keys.length],
      ],
      "There are no users.",
    ),
  );
}

/** @param {Screen} screen */
function creation(screen) {
  const { typed, task } = screen;
  const create = async () => {
    const name = typed.name.trim();
    await screen.change("POST", [], { name, grants: wordsOf(typed.grants), sigv4: typed.kind !== KINDS[0] });
    [typed.name, typed.grants] = ["", ""];
    go("users", { name });
    scrollTo(0, 0);
  };
  return card(
    "New user",
    null,
    h(
      "form.row.opener",
      { onsubmit: task.handler(create, "") || (() => {}) },
      field("Name", typed.name, (text) => (typed.name = text), { required: true }),
      field("Grants", typed.grants, (text) => (typed.grants = text), { placeholder: "write:carts monitor" }),
      choice("Its key", typed.kind, KINDS, (kind) => (typed.kind = kind)),
      h("button.primary", {}, "Create"),
    ),
    h("p.muted.note", {}, `A grant is ${GRANTS}`),
  );
}

/**
 * @param {Screen} screen
 * @param {User} user
 */
function userCard(screen, { name, grants, keys }) {
  const { typed, task } = screen;
  const grant = async () => {
    await screen.change("POST", [name, "grants"], { add: wordsOf(typed.grant) });
    typed.grant = "";
  };
  const addKey = () => screen.change("POST", [name, "keys"], { sigv4: typed.addedKind !== KINDS[0] });
  /** @type {(label: string, what: string, work: () => Promise<void>) => Element} */
  const ending = (label, what, work) => {
    const question = `${label} ${what}? Clients that rely on it are refused at once.`;
    return button(label, () => task.ask(question, `Yes, ${label.toLowerCase()}`, work, "Done."), "plain.danger");
  };
  const remove = (/** @type {string} */ grant) =>
    ending("Remove", `the grant ${grant} of ${name}`, () =>
      screen.change("POST", [name, "grants"], { remove: [grant] }),
    );
  const revoke = (/** @type {Key} */ { id }) =>
    ending("Revoke", `the key ${id} of ${name}`, () => screen.change("DELETE", [name, "keys", id]));
  const drop = async () => {
    await screen.change("DELETE", [name]);
    if (screen.issued?.user === name) screen.issued = null;
    // The card goes at once, so that the keyboard's focus is not put into it.
    forget(USERS);
  };
  const ofGrants = h(
    "div.stack",
    {},
    table(
      "Grants",
      grants,
      [
        ["Grant", (grant) => h("span.data", {}, grant)],
        [">", remove],
      ],
      "This user has no grants.",
    ),
    h(
      "form.row.opener",
      { onsubmit: task.handler(grant, "Granted.") || (() => {}) },
      field("Another grant", typed.grant, (text) => (typed.grant = text), { required: true }),
      h("button", {}, "Grant"),
    ),
  );
  const ofKeys = h(
    "div.stack",
    {},
    table(
      "Keys",
      keys,
      [
        ["Key", ({ id, sigv4 }) => [h("span.data", {}, id), sigv4 && muted(" signs")]],
        ["Created", ({ created }) => clock(created)],
        [">", revoke],
      ],
      "This user has no keys.",
    ),
    h(
      "div.row.opener",
      {},
      choice("Another key", typed.addedKind, KINDS, (kind) => (typed.addedKind = kind)),
      button("Add a key", task.handler(addKey, "")),
    ),
  );
  return card(
    h("span.data", {}, name),
    ending("Drop", `the user ${name} with all its keys`, drop),
    h("div.columns.top.user", {}, ofGrants, ofKeys),
  );
}
