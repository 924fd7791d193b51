// Displays keys, values and headers in the list of records and on a record's page.

import { replaceQuery } from "../core/address.js";
import { h } from "../core/dom.js";
import { bytes } from "../core/format.js";
import { about } from "../core/live.js";
import { entered, field, select } from "./controls.js";
import { badge } from "./panels.js";

const FORMATS = {
  "": "Auto-detect",
  text: "Text",
  json: "JSON",
  int32: "int32",
  int64: "int64",
  double: "double",
  hex: "Hex",
};

/** @param {Shown} shown */
export function content(shown) {
  if (shown === null) return h("span.absent", null, "null");
  if (shown.bytes === 0) return h("span.absent", null, "empty");
  const isBytes = shown.as === "hex";
  return [
    h("span.content", null, isBytes && h("span.absent", null, "hex"), shown.text),
    shown.isCut && h("small.muted", null, `… full size ${bytes(shown.bytes)}`),
    shown.note && h("small.note", null, shown.note),
  ];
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
      replaceQuery({ [name]: entered(event) || null });
    return field(label, select(formats, { value: query[name] ?? "", onchange }));
  });
}
