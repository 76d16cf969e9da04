// Building and updating the page. A screen is a function that returns elements; each drawing calls it again, and copies
// the differences into the page, so focus, selection and scrolling stay. Strings only ever become text nodes.

/** @typedef {Node | string | number | null | undefined | false | unknown[]} Child */
/** @typedef {string | number | boolean | null | undefined | ((event: any) => unknown)} Attribute */

const SVG_TAGS = new Set(["svg", "g", "path", "circle", "line", "rect", "text"]);
const HANDLERS = [
  "onclick",
  "oninput",
  "onchange",
  "onsubmit",
  "onkeydown",
  "onpointermove",
  "onpointerleave",
  "onblur",
];
/** Controls, and characters that are invisible or change the direction of the text around them. */
export const HIDDEN = /(?![\n\t])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

let draw = () => {};
let isDue = false;
let focusWanted = "";

/**
 * An element. `tag` may have classes, as in "div.card.wide". The page is drawn again after each handler.
 * @param {string} tag
 * @param {Record<string, Attribute>} [attributes]
 * @param {...Child} children
 * @returns {Element}
 */
export function h(tag, attributes = {}, ...children) {
  const [name, ...classes] = tag.split(".").filter(Boolean);
  const element = SVG_TAGS.has(name)
    ? document.createElementNS("http://www.w3.org/2000/svg", name)
    : document.createElement(name);
  if (classes.length > 0) element.setAttribute("class", classes.join(" "));
  for (const child of children.flat(8)) element.append(child instanceof Node ? child : textOf(child));
  for (const [key, value] of Object.entries(attributes)) {
    if (typeof value === "function") {
      Reflect.set(element, key, (/** @type {Event} */ event) => handle(value, event));
    } else if (key === "value" && isField(element)) {
      element.value = String(value);
    } else if (value !== false && value !== null && value !== undefined) {
      element.setAttribute(key, value === true ? "" : String(value));
    }
  }
  return element;
}

/** @param {string} character */
export function escaped(character) {
  const code = character.codePointAt(0) ?? 0;
  return code < 0x80 ? `\\x${code.toString(16).padStart(2, "0")}` : `\\u{${code.toString(16)}}`;
}

/**
 * Draws `view` into `root`, now and at each `redraw`.
 * @param {Element} root
 * @param {() => Element} view
 */
export function mount(root, view) {
  draw = () => {
    updateChildren(root, h("div", {}, view()));
    const wanted = focusWanted && root.querySelector(focusWanted);
    if (wanted instanceof HTMLElement) {
      wanted.focus();
      focusWanted = "";
    }
  };
  draw();
}

/**
 * Moves the keyboard's focus to an element, once that is drawn.
 * @param {string} selector
 */
export function focusOn(selector) {
  focusWanted = selector;
}

/** Draws the page soon. Many calls make one drawing. */
export function redraw() {
  if (isDue) return;
  isDue = true;
  requestAnimationFrame(() => {
    isDue = false;
    draw();
  });
}

/**
 * A child that is left out still takes a place, so that those after it keep theirs.
 * @param {unknown} child
 */
function textOf(child) {
  const isAbsent = child === null || child === undefined || child === false;
  return document.createTextNode(isAbsent ? "" : String(child).replace(HIDDEN, escaped));
}

/**
 * @param {(event: Event) => unknown} handler
 * @param {Event} event
 */
function handle(handler, event) {
  if (event.type === "submit") event.preventDefault();
  const result = handler(event);
  redraw();
  if (result instanceof Promise) result.finally(redraw);
}

/**
 * @param {Node} node
 * @returns {node is HTMLInputElement | HTMLTextAreaElement | HTMLSelectElement}
 */
function isField(node) {
  return ["INPUT", "TEXTAREA", "SELECT"].includes(node.nodeName);
}

/**
 * @param {Element} shown
 * @param {Element} wanted
 */
function updateChildren(shown, wanted) {
  const [present, next] = [[...shown.childNodes], [...wanted.childNodes]];
  next.forEach((child, at) => (at < present.length ? update(present[at], child) : shown.append(child)));
  present.slice(next.length).forEach((child) => child.remove());
}

/**
 * @param {ChildNode} shown
 * @param {ChildNode} wanted
 */
function update(shown, wanted) {
  if (shown.nodeName !== wanted.nodeName) return shown.replaceWith(wanted);
  if (!(shown instanceof Element && wanted instanceof Element)) {
    if (shown.nodeValue !== wanted.nodeValue) shown.nodeValue = wanted.nodeValue;
    return;
  }
  for (const name of shown.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) shown.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (shown.getAttribute(name) !== value) shown.setAttribute(name, value);
  }
  for (const name of HANDLERS) Reflect.set(shown, name, Reflect.get(wanted, name));
  const value = isField(wanted) ? wanted.value : "";
  updateChildren(shown, wanted);
  if (isField(shown) && shown.value !== value) shown.value = value;
}
