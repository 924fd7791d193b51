// Writing a record, or sending one again.

import { address } from "../core/address.js";
import { h } from "../core/dom.js";
import { post } from "../core/server.js";
import { field, select } from "./controls.js";
import { openForm } from "./dialog.js";

const KINDS = { text: "Text", hex: "Hex", int32: "int32", int64: "int64", null: "Null" };

/** Null, empty and the word "null" are three things, so null is a choice of its own.
 * @param {"key" | "value"} part @param {string} label @param {Query} values @param {string} hint */
function content(part, label, values, hint) {
  const isNull = values[`${part}As`] === "null";
  const input = h(part === "key" ? "input" : "textarea", { name: part, disabled: isNull });
  const kind = field(`${label} as`, select(KINDS, { name: `${part}As` }));
  const below = isNull ? hint : !values[part] && "Left like this it is empty, which is not null.";
  return h("div.pair", { key: part }, field(label, input, below), kind);
}

/** @param {string} name @param {{ partition: number, offset: Long }} place */
function show(name, place) {
  location.hash = address("record", { name, ...place });
}

/** @param {string} name */
export function writeRecord(name) {
  const partition = { name: "partition", type: "number", min: 0, placeholder: "by the key" };
  openForm({
    title: `Write a record to ${name}`,
    body: (values) => [
      content("key", "Key", values, "Without a key the producer chooses the partition."),
      content("value", "Value", values, "A tombstone: compaction removes the key."),
      field("Headers", h("textarea", { name: "headers", rows: 2 }), "name=value, one on each line"),
      field("Partition", h("input", partition)),
    ],
    action: "Write",
    submit: async (values) => show(name, await post("record/write", { name, ...values })),
  });
}

/** @param {string} name @param {LogRecord} record */
export function sendAgain(name, { partition, offset }) {
  openForm({
    title: "Send this record again",
    body: () =>
      field(
        "To the topic",
        h("input", { name: "to", value: name, required: true }),
        "Key, value and headers are copied byte for byte; the timestamp is new. " +
          "In its own topic the record keeps its partition.",
      ),
    action: "Send",
    submit: async ({ to = name }) =>
      show(to, await post("record/resend", { name, partition, offset, to })),
  });
}
