// Displays keys and values, and the controls that choose their format.

import { h } from "../core/dom.js";
import { bytes } from "../core/format.js";
import { about } from "../core/live.js";
import { remember } from "../core/position.js";
import { entered, field, select } from "./controls.js";
import { jsonLine } from "./json-text.js";
import { badge } from "./panels.js";

/** @typedef {import("../core/dom.js").Child} Child */

const FORMATS = {
  "": "Auto-detect",
  text: "Text",
  json: "JSON",
  int32: "int32",
  int64: "int64",
  double: "double",
  hex: "Hex",
};

/** @type {WeakMap<object, Child>} */
const drawn = new WeakMap();

/**
 * Draw a part of a server's response only once. A redraw then skips it, however large it is.
 * @param {object} source @param {() => Child} draw
 */
export function once(source, draw) {
  if (!drawn.has(source)) drawn.set(source, draw());
  return drawn.get(source);
}

/**
 * Show a key or a value.
 * @param {Shown} shown @param {(text: string) => Child} [showJson]
 */
export function content(shown, showJson = jsonLine) {
  if (shown === null) return h("span.absent", null, "null");
  if (shown.bytes === 0 && !shown.isJson) return h("span.absent", null, "empty");
  return once(shown, () => {
    const isBinary = /^(hex|int32|int64|double)$/.test(shown.as);
    const text = shown.isJson ? showJson(shown.text) : shown.text;
    return [
      h("div.content", null, isBinary && h("span.absent", null, shown.as), text),
      shown.isCut && h("small.muted", null, `… full size ${bytes(shown.bytes)}`),
      shown.note && h("small.note", null, shown.note),
    ];
  });
}

/** @param {LogRecord} record */
export function kindBadge({ kind }) {
  if (kind === "aborted") return badge("bad", "aborted");
  if (kind === "undecided") return badge("warn", "not yet stable");
  return kind === "marker" && badge("plain", "marker");
}

/** @param {Query} query @param {[name: string, label: string][]} parts */
export function formatFields(query, ...parts) {
  const formats = about()?.registry ? { ...FORMATS, registry: "Schema registry" } : FORMATS;
  return parts.map(([name, label]) => {
    const onchange = (/** @type {Event} */ event) =>
      remember({}, { [name]: entered(event) || null });
    return field(label, select(formats, { value: query[name] ?? "", onchange }));
  });
}
