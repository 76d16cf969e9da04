// What is shown instead of the console while its requests are refused for lack of a key.

import { hasKey, session, setKey } from "../api.js";
import { h } from "../dom.js";
import { command, field, notice } from "../parts/widgets.js";
import { refresh } from "../poll.js";

/** @import { ApiError } from "../api.js" */

let typed = "";

/** @param {ApiError} refusal */
export function signIn(refusal) {
  document.title = "Sign in · Torc";
  return h(
    "main.door",
    { "data-screen": "sign-in" },
    h("section.card.stack", {}, h("img", { src: "icon.svg", alt: "" }), content(refusal)),
  );
}

/** @param {ApiError} refusal */
function content(refusal) {
  if (session.host !== "node") {
    return [
      h("h1", {}, "This address lacks its key"),
      h("p", {}, "Open the whole address that torc has printed in your terminal. Its key is new at each start."),
    ];
  }
  const otherWay = [
    h("p.muted", {}, "With a profile, this needs no key or certificate in the browser:"),
    command("torc console"),
  ];
  if (!isSecureContext || refusal.code === "tls_required") {
    const secure = `https://${location.host}${location.pathname}`;
    return [
      h("h1", {}, "This cluster is secured"),
      h("p", {}, "A key must not cross the network in plain text. Go to ", h("a", { href: secure }, secure), "."),
      otherWay,
    ];
  }
  const onsubmit = () => {
    setKey(typed.trim());
    typed = "";
    refresh();
  };
  return [
    h("h1", {}, "Sign in to Torc"),
    h("p.muted", {}, "You will see what your grants allow. The key stays in this tab, until it is closed."),
    hasKey() && notice("bad", "The key is unknown or revoked."),
    h(
      "form.stack",
      { onsubmit },
      field("Key", typed, (text) => (typed = text), { type: "password", required: true, autofocus: true }),
      h("button.primary", {}, "Sign in"),
    ),
    otherWay,
  ];
}
