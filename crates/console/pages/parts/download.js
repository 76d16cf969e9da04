// Saving bytes as a file on the user's machine.

import { h } from "../dom.js";
import { percentDecode } from "../text.js";

/** File systems take names of 255 bytes. */
const NAME_CHARACTERS_MAX = 100;
/** Long enough for the browser to begin saving. */
const KEPT_MS = 60_000;

/**
 * @param {string} key Percent-encoded. The file is named after it.
 * @param {"bin" | "json"} extension Never the key's own, which anybody may have chosen.
 * @param {Uint8Array | string} content
 */
export function download(key, extension, content) {
  const start = new TextDecoder().decode(percentDecode(key)).slice(0, NAME_CHARACTERS_MAX);
  const name = `${start.replace(/[^\w-]+/g, "_")}.${extension}`;
  // With a type such as text/html, a stored page could run in the console's origin.
  const url = URL.createObjectURL(new Blob([content.slice()], { type: "application/octet-stream" }));
  const link = /** @type {HTMLElement} */ (h("a", { href: url, download: name }));
  link.click();
  setTimeout(() => URL.revokeObjectURL(url), KEPT_MS);
}
