// Form fields, buttons, tabs and pagination links.

import { changed, here, replaceQuery } from "../core/address.js";
import { h } from "../core/dom.js";
import { count } from "../core/format.js";

/** @typedef {import("../core/dom.js").Child} Child @typedef {import("../core/dom.js").Props} Props */

/** @param {Child} text @param {() => unknown} onclick @param {Props} [props] */
export function button(text, onclick, props) {
  return h("button", { type: "button", onclick, ...props }, text);
}

/** @param {string} label @param {Child} control @param {Child} [hint] */
export function field(label, control, hint) {
  const below = hint && h("small.muted", null, hint);
  return h("label.field", { key: label }, h("span", null, label), control, below);
}

/** @param {Record<string, string>} labels keyed by option value @param {Props} props */
export function select(labels, props) {
  const options = Object.entries(labels).map(([value, text]) => h("option", { value }, text));
  return h("select", props, options);
}

/** @param {Event} event */
export function entered(event) {
  return /** @type {HTMLInputElement} */ (event.target).value;
}

/** Return the URL's query, including what the user has typed into a field but not yet entered. */
export function enteredQuery() {
  // On a touch screen, tapping a button does not always take the focus from a field.
  if (document.activeElement instanceof HTMLInputElement) document.activeElement.blur();
  return here().query;
}

/**
 * Return a search field that filters a list as the user types.
 * @param {string} label @param {Query} query
 */
export function filter(label, query) {
  return h("input", {
    type: "search",
    "aria-label": label,
    placeholder: label,
    value: query.filter,
    oninput: (/** @type {Event} */ event) =>
      replaceQuery({ filter: entered(event) || null, page: null }),
  });
}

/** @param {[label: string, href: string, isCurrent: boolean][]} entries */
export function tabs(...entries) {
  const links = entries.map(([label, href, isCurrent]) =>
    h("a", { href, "aria-current": isCurrent && "page" }, label),
  );
  return h("nav.tabs", { "aria-label": "Views" }, links);
}

/** @param {{ page: number, pages: number }} list @param {string} [name] its URL parameter */
export function pager({ page, pages }, name = "page") {
  if (pages < 2) return null;
  const link = (/** @type {string} */ text, /** @type {number} */ to) =>
    h("a.button", { href: to >= 1 && to <= pages && changed({ [name]: to }) }, text);
  return h(
    "nav.pager",
    { "aria-label": "Pages" },
    link("Previous", page - 1),
    h("span.muted", null, `Page ${count(page)} of ${count(pages)}`),
    link("Next", page + 1),
  );
}
