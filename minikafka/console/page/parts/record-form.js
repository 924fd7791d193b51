// The forms for writing a new record and for resending an existing one.

import { address } from "../core/address.js";
import { h } from "../core/dom.js";
import { post } from "../core/server.js";
import { field, select } from "./controls.js";
import { openForm } from "./dialog.js";

const KINDS = { text: "Text", hex: "Hex", int32: "int32", int64: "int64", null: "Null" };

/**
 * Return the fields for a key or a value. Null is a separate choice, because it differs from both
 * an empty string and the text "null".
 * @param {"key" | "value"} part @param {string} label @param {Query} values @param {string} hint
 */
function content(part, label, values, hint) {
  const isNull = values[`${part}As`] === "null";
  const input = h(part === "key" ? "input" : "textarea", { name: part, disabled: isNull });
  const kind = field(`${label} as`, select(KINDS, { name: `${part}As` }));
  const below = isNull
    ? hint
    : !values[part] && "An empty field is sent as zero bytes, not as null.";
  return h("div.pair", { key: part }, field(label, input, below), kind);
}

/** @param {string} name @param {{ partition: number, offset: Long }} position */
function show(name, position) {
  location.hash = address("record", { name, ...position });
}

/** @param {string} name */
export function writeRecord(name) {
  const partition = { name: "partition", type: "number", min: 0, placeholder: "chosen by key" };
  openForm({
    title: `Write a record to ${name}`,
    body: (values) => [
      content("key", "Key", values, "Without a key, the producer chooses the partition."),
      content(
        "value",
        "Value",
        values,
        "A null value is a tombstone, so compaction removes the key.",
      ),
      field("Headers", h("textarea", { name: "headers", rows: 2 }), "One name=value per line"),
      field("Partition", h("input", partition)),
    ],
    action: "Write",
    submit: async (values) => show(name, await post("record/write", { name, ...values })),
  });
}

/** @param {string} name @param {LogRecord} record */
export function resendRecord(name, { partition, offset }) {
  openForm({
    title: "Resend this record",
    body: () =>
      field(
        "Target topic",
        h("input", { name: "to", value: name, required: true }),
        "The key, value and headers are copied unchanged, with a new timestamp. " +
          "A copy in the same topic goes to the same partition.",
      ),
    action: "Send",
    submit: async ({ to = name }) =>
      show(to, await post("record/resend", { name, partition, offset, to })),
  });
}
