// The forms for writing a new record, and for resending an existing one with or without changes.

import { address } from "../core/address.js";
import { h } from "../core/dom.js";
import { get, post } from "../core/server.js";
import { field } from "./controls.js";
import { openForm, watchUser } from "./dialog.js";
import { notice } from "./panels.js";
import { HeadersEditor, PartEditor } from "./record-editors.js";

/** @typedef {import("../core/dom.js").Child} Child */
/** @typedef {{ partition: number, offset: Long, warning?: string }} Written */

const PARTS = /** @type {const} */ (["key", "value"]);
/** The labels of the checkboxes that override a check, by the request's argument. */
const OVERRIDES = {
  skipSchemaCheck: "Allow data without a schema check",
  allowCompacted: "Allow replacing newer values",
};

/**
 * Return each checkbox that overrides a check, if it is needed, ticked or advised.
 * @param {Record<string, unknown>} needed @param {Query} values @param {string} failure
 */
export function overrideBoxes(needed, values, failure) {
  return Object.entries(OVERRIDES).map(
    ([name, label]) =>
      Boolean(needed[name] || values[name] || failure.includes(label)) &&
      h("label.check", { key: name }, h("input", { type: "checkbox", name }), label),
  );
}

/** Return the request's arguments for those checkboxes. @param {Query} values */
export function overrides(values) {
  return Object.fromEntries(Object.keys(OVERRIDES).map((name) => [name, name in values]));
}

/** @param {string} name */
export function writeRecord(name) {
  const partition = { name: "partition", type: "number", min: 0, placeholder: "chosen by key" };
  openRecordForm(name, {
    title: `Write a record to ${name}`,
    action: "Write",
    editors: [...PARTS.map((part) => new PartEditor(name, part)), new HeadersEditor()],
    below: field("Partition", h("input", partition)),
    send: (content, { partition }) => post("record/write", { name, partition, ...content }),
  });
}

/**
 * @param {Changes & { name: string }} record identifies the record and its display formats
 * @param {LogRecord["kind"]} kind
 */
export async function editRecord(record, kind) {
  const { name, partition, offset, topicId } = record;
  const isWaiting = watchUser();
  /** @type {Draft} */
  const draft = await get("record/draft", record);
  if (!isWaiting()) return;
  const source = { name, partition, offset, topicId, isRestored: draft.isRestored };
  const parts = PARTS.flatMap((part) =>
    draft[part] ? new PartEditor(draft.topic, part, draft[part]) : [],
  );
  const tooLarge = [...PARTS, /** @type {const} */ ("headers")].filter((part) => !draft[part]);
  const target = { name: "toPartition", type: "number", min: 0, placeholder: "automatic" };
  const hint = "The original topic and key keep their partition.";
  openRecordForm(name, {
    title: `Edit and resend partition ${partition}, offset ${offset} of ${name}`,
    action: "Send",
    editors: draft.headers ? [...parts, new HeadersEditor(draft.headers)] : parts,
    above: [
      draft.note && notice("info", draft.note),
      h(
        "div.pair.even",
        { key: "target" },
        field("Target topic", h("input", { name: "to", value: draft.topic, required: true })),
        field("Partition", h("input", target), hint),
      ),
    ],
    below: [
      tooLarge.length > 0 && notice("info", `Too large to edit here: ${tooLarge.join(", ")}.`),
      kind !== "record" &&
        notice("warn", "This record's transaction is not committed, but consumers see the copy."),
      h("p.muted", null, "This appends a new record. What you leave unchanged is copied exactly."),
    ],
    compaction: ({ to = draft.topic }) => to.trim() === draft.topic && draft.compactionWarning,
    send: (content, { to, toPartition }) =>
      post("record/resend", { ...source, to, toPartition, ...content }),
  });
}

/**
 * @param {string} name the target topic, unless the form has a field `to`
 * @param {object} form
 * @param {string} form.title
 * @param {string} form.action
 * @param {(PartEditor | HeadersEditor)[]} form.editors
 * @param {Child} [form.above]
 * @param {Child} form.below
 * @param {(values: Query) => string | false} [form.compaction] warns of a compacted target
 * @param {(content: object, values: Query) => Promise<Written>} form.send
 */
function openRecordForm(name, { title, action, editors, above, below, compaction, send }) {
  const parts = editors.filter((each) => each instanceof PartEditor);
  const redraw = openForm({
    title,
    action,
    isWide: true,
    body: (values, draw, failure) => {
      const lacking = parts.filter((each) => each.lacksSchema).map((each) => each.part);
      const warning = `The topic has a schema for its ${lacking.join(" and ")}, which this record does not use.`;
      const problem = parts.find((each) => each.problem)?.problem;
      const risk = compaction?.(values);
      return [
        above,
        editors.map((each) => each.draw(draw)),
        below,
        problem && notice("warn", "The schema could not be looked up. ", problem),
        lacking.length > 0 && notice("warn", warning),
        risk && notice("warn", `${risk}.`),
        overrideBoxes({ skipSchemaCheck: lacking.length, allowCompacted: risk }, values, failure),
      ];
    },
    submit: (values) => {
      const content = Object.assign({}, ...editors.map((each) => each.arguments()));
      return send({ ...content, ...overrides(values) }, values);
    },
    destination: ({ partition, offset }, { to = name }) =>
      address("record", { name: to.trim(), partition, offset }),
    outcome: ({ warning }, { to = name }) =>
      warning
        ? { title: `The record was written to ${to.trim()}`, body: () => notice("warn", warning) }
        : null,
  });
  for (const each of parts) void each.start().then(redraw);
}
