// The page around the screens: navigation, theme, and what is said when the node does not answer.

import { hasKey, session, setKey } from "./api.js";
import { addressOf, cluster, ownStatus } from "./data/cluster.js";
import { isAdmin } from "./data/grants.js";
import { focusOn, h, mount, redraw } from "./dom.js";
import { lab } from "./lab/screen.js";
import { button, notice } from "./parts/widgets.js";
import { href, place } from "./place.js";
import { isOld, refresh, startPolling, withSources } from "./poll.js";
import { activity } from "./screens/activity.js";
import { backups } from "./screens/backups.js";
import { buckets } from "./screens/buckets.js";
import { commandBox, forgetHistory } from "./screens/commands.js";
import { keys } from "./screens/keys.js";
import { nodes } from "./screens/nodes.js";
import { overview } from "./screens/overview.js";
import { ring } from "./screens/ring.js";
import { signIn } from "./screens/sign-in.js";
import { tables } from "./screens/tables.js";
import { users } from "./screens/users.js";
import { clock } from "./text.js";

/** @import { Member } from "./documents.js" */

const SCREENS = [
  { name: "overview", title: "Overview", view: overview, icon: "M2 10h3.5l2.5-6 4 12 2.5-6H18" },
  { name: "ring", title: "Ring", view: ring, icon: "M10 3a7 7 0 1 0 0 14 7 7 0 0 0 0-14v3m7 4h-3m-4 7v-3m-7-4h3" },
  { name: "nodes", title: "Nodes", view: nodes, icon: "M3 3.5h14v5H3zM3 11.5h14v5H3zM6 6h1M6 14h1" },
  {
    name: "buckets",
    title: "Buckets",
    view: buckets,
    icon: "M3 5c0-2.5 14-2.5 14 0S3 7.5 3 5l2 10.5c0 2 10 2 10 0L17 5",
  },
  { name: "keys", title: "Keys", view: keys, icon: "M9 11a3.5 3.5 0 1 0-5 5 3.5 3.5 0 0 0 5-5l7.5-7.5M14 6l2.5 2.5" },
  { name: "tables", title: "Tables", view: tables, icon: "M3 4h14v12H3zM3 8h14M3 12h14M8 4v12" },
  { name: "commands", title: "Commands", view: commandBox, icon: "M4 5l5 5-5 5M11 15h5" },
  { name: "activity", title: "Activity", view: activity, icon: "M4 17v-6m4 6V3m4 14V8m4 9v-4" },
  { name: "backups", title: "Backups", view: backups, icon: "M3 4h14v4H3zM4.5 8v8h11V8M8 11.5h4" },
  { name: "users", title: "Users", view: users, icon: "M10 3a3 3 0 1 0 0 6 3 3 0 0 0 0-6M4 17c0-7 12-7 12 0" },
  { name: "lab", title: "Lab", view: lab, icon: "M7 3h6M8 3v5l-4.5 8 .7 1h11.6l.7-1L12 8V3M6 12.5h8" },
];
const NEED_MONITOR = ["overview", "ring", "nodes", "activity", "backups"];
const THEMES = ["auto", "light", "dark"];
const THEME_ITEM = "torc-theme";

function page() {
  if (session.refusal !== null) return signIn(session.refusal);
  const screens = SCREENS.filter(({ name }) => name !== "lab" || session.host === "lab");
  const first = session.host === "lab" ? "lab" : cluster().error?.code === "forbidden" ? "keys" : "overview";
  const current = screens.find(({ name }) => name === (place().screen || first)) ?? screens[0];
  document.title = `${current.title} · Torc`;
  const link = (/** @type {(typeof SCREENS)[number]} */ { name, title, icon }) => {
    const picture = h("svg", { viewBox: "0 0 20 20", "aria-hidden": "true" }, h("path", { d: icon }));
    return h("a", { href: href(name), "aria-current": name === current.name && "page" }, picture, title);
  };
  return h(
    "div.page",
    {},
    h("button.skip", { onclick: () => document.querySelector("main")?.focus() }, "Skip to the content"),
    h(
      "header.side",
      {},
      h(
        "div.brand",
        {},
        h("img", { src: "icon.svg", alt: "" }),
        h("strong", {}, "Torc"),
        h("span", {}, cluster().data && `cluster ${cluster().data?.cluster}`),
      ),
      h("nav", { "aria-label": "Screens" }, screens.filter(isOffered).map(link)),
      footer(),
    ),
    h(
      "main",
      { tabindex: -1, "data-screen": current.name },
      current.name !== "lab" && silence(),
      guarded(current.view),
    ),
  );
}

/**
 * A screen that the user's grants don't cover has no link. Its address still says which grant is missing.
 * @param {{name: string}} screen
 */
function isOffered({ name }) {
  if (name === "users") return isAdmin();
  return !NEED_MONITOR.includes(name) || cluster().error?.code !== "forbidden";
}

function footer() {
  const theme = document.documentElement.dataset.theme ?? "auto";
  const nextTheme = () => setTheme(THEMES[(THEMES.indexOf(theme) + 1) % THEMES.length]);
  const signOut = () => {
    setKey(null);
    forgetHistory();
    location.reload();
  };
  const own = ownStatus().data;
  return h(
    "div.foot",
    {},
    h("span.seen", {}, own && `As ${own.name} sees it`),
    button(`Theme: ${theme}`, nextTheme, "plain"),
    session.host === "node" && hasKey() && button("Sign out", signOut, "plain"),
  );
}

/** Says that all numbers are old, and where else to look. */
function silence() {
  const source = cluster();
  if (source.data === null || !isOld(source)) return null;
  const others = source.data.nodes.filter(
    ({ name, liveness }) => liveness === "alive" && name !== ownStatus().data?.name,
  );
  const link = (/** @type {Member} */ member) =>
    h("a", { href: `${location.protocol}//${addressOf(member)}/console/` }, member.name);
  const links = others.slice(0, 4).map((member) => [" ", link(member)]);
  return notice(
    "bad",
    h("strong", {}, `No news since ${clock(source.at)}. `),
    `Everything below is from then: ${source.error?.message ?? "the node is slow to answer"}.`,
    " The console keeps trying.",
    session.host === "node" && links.length > 0 && [" Or open that of", links],
  );
}

/**
 * A document that is not as expected, as from another release, must not take the navigation with it.
 * @param {() => Element} view
 */
function guarded(view) {
  try {
    return view();
  } catch (error) {
    reportError(error);
    return notice("bad", `This screen can't be drawn: ${error}`);
  }
}

/** @param {string} theme */
function setTheme(theme) {
  document.documentElement.dataset.theme = theme;
  localStorage.setItem(THEME_ITEM, theme);
}

/** A gateway's key comes in the fragment, which no request carries. It must not stay in the address bar. */
function takeKey() {
  const key = /^#key=([0-9a-f]+)$/.exec(location.hash)?.[1];
  if (key === undefined) return;
  setKey(key);
  history.replaceState(null, "", location.pathname);
}

let shownScreen = place().screen;
addEventListener("hashchange", () => {
  // The key of a gateway that was started again.
  if (session.host !== "node" && location.hash.startsWith("#key=")) return location.reload();
  if (place().screen !== shownScreen) {
    scrollTo(0, 0);
    refresh("v1/buckets");
  }
  focusOn("");
  shownScreen = place().screen;
  redraw();
});
document.documentElement.dataset.theme = localStorage.getItem(THEME_ITEM) ?? "auto";
session.host = await fetch("host.json")
  .then((response) => response.json())
  .catch(() => "node");
if (session.host !== "node") takeKey();
mount(/** @type {Element} */ (document.getElementById("app")), () => withSources(page));
startPolling();
