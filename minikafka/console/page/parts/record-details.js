// Shows everything about one record, in an expanded row or on the record's own page.

import { address, changed, encode, here } from "../core/address.js";
import { h } from "../core/dom.js";
import { bytes, count, moment } from "../core/format.js";
import { mayChangeTopic, repeated } from "../core/live.js";
import { remember } from "../core/position.js";
import { download, get, getText } from "../core/server.js";
import { button } from "./controls.js";
import { copyButton } from "./copy-button.js";
import { attempt } from "./dialog.js";
import { icon } from "./icons.js";
import { jsonTree } from "./json-text.js";
import { content, once } from "./record-content.js";
import { editRecord } from "./record-form.js";

/** @typedef {import("../core/dom.js").Child} Child */
/** @typedef {{ partition: number | string, offset: Long, topicId?: string }} Where */

const LITERAL_MAX = 200;

/** Return the arguments that identify a record and its formats. @param {Query} query @param {Where} where */
export function recordQuery({ name = "", keyAs, valueAs, headersAs }, { partition, offset }) {
  return { name, partition, offset, keyAs, valueAs, headersAs };
}

/**
 * Return the arguments for reading a record again. Unlike a link, they fail in a recreated topic.
 * @param {Query} query @param {Where} where
 */
function sameRecord(query, where) {
  return { ...recordQuery(query, where), topicId: where.topicId };
}

/**
 * Fetch a record with far less truncation than in a list.
 * @param {Query} query @param {Where} where @returns {import("../core/live.js").Live<LogRecord>}
 */
export function wholeRecord(query, where) {
  const asked = sameRecord(query, where);
  const key = `record${encode(asked)}`;
  return repeated(key, key, Infinity, (signal) => get("record", asked, signal));
}

/** @param {LogRecord} record @param {Query} query */
export function recordDetails(record, query) {
  const asked = sameRecord(query, record);
  const { name, partition, offset, topicId } = asked;
  const id = `${partition}:${offset}`;
  const isData = record.kind !== "marker";
  const link = () => new URL(address("record", recordQuery(query, record)), location.href).href;
  const line = () => getText("records/export", { name, topicId, places: id });
  const edit = () => attempt(`edit ${name}-${partition}@${offset}`, editRecord(asked, record.kind));
  const actions = [
    isData && mayChangeTopic(name) && button("Edit and resend", edit, { class: "small" }),
    record.kind === "record" && copyButton(id, "record", line, true),
    copyButton(id, "link", link, true),
  ];
  const panels = isData && [
    partPanel(record, "key", asked),
    partPanel(record, "value", asked),
    headersPanel(record, id),
  ];
  return h(
    "div.record",
    null,
    h("header", null, facts(record), h("div.row", null, actions)),
    isData ? h("div.panels", null, panels) : h("div.whole", null, content(record.value)),
  );
}

/** @param {LogRecord} record */
function facts({ timestamp, epoch, producer }) {
  const hint = /^\d{10}$/.test(timestamp) ? " (the producer probably set seconds, not ms)" : "";
  const pairs = [
    ["Time", moment(timestamp)],
    ["Timestamp", timestamp + hint],
    ["Leader epoch", epoch],
    ["Producer id", producer ?? "none"],
  ];
  const each = pairs.map(([label, value]) =>
    h("div", null, h("dt", null, label), h("dd", null, value)),
  );
  return h("dl", null, each);
}

/** @param {LogRecord} record @param {"key" | "value"} part @param {Changes} asked */
function partPanel(record, part, asked) {
  const shown = record[part];
  const { name, partition, offset } = asked;
  const file = `${name}-${partition}-${offset}.${part}`;
  const save = () => attempt(`download ${file}`, download("record/part", { ...asked, part }, file));
  async function text() {
    /** @type {Shown} */
    const whole = shown?.isCut ? (await get("record", { ...asked, whole: 1 }))[part] : shown;
    if (whole?.isCut) throw new Error(`The ${part} is too large to be copied. Download it.`);
    return whole?.text ?? "";
  }
  const actions = shown && [
    copyButton(`${partition}:${offset}`, part, text),
    button(icon("download"), save, tool(`Download the ${part}'s bytes`)),
  ];
  const absent = part === "value" ? "tombstone" : "";
  const about = shown ? `${shown.as} · ${bytes(shown.bytes)}` : absent;
  const tree = (/** @type {string} */ json) => jsonTree(json, fieldActions(part));
  return panel(part === "key" ? "Key" : "Value", about, actions, content(shown, tree));
}

/** @param {LogRecord} record @param {string} id */
function headersPanel({ headers, headerCount }, id) {
  if (!headerCount) return panel("Headers", "", null, h("span.absent", null, "none"));
  const text = () => headersJson(headers);
  const isCut = headerCount > headers.length || headers.some(([, shown]) => shown?.isCut);
  const tree = once(headers, () =>
    h("div.content", null, jsonTree(text(), fieldActions("header"))),
  );
  const about = isCut ? `${count(headerCount)}, shortened` : count(headerCount);
  return panel("Headers", about, copyButton(id, "headers", text), tree);
}

/** Write headers as a JSON object, in which names may repeat. @param {[string, Shown][]} headers */
function headersJson(headers) {
  /** @param {Shown} shown */
  function json(shown) {
    if (shown === null) return "null";
    if (shown.isJson && !shown.isCut) return shown.text.replaceAll("\n", "\n  ");
    const text = JSON.stringify(shown.text + (shown.isCut ? "…" : ""));
    return shown.as === "hex" ? `{"hex": ${text}}` : text;
  }
  const lines = headers.map(([name, shown]) => `  ${JSON.stringify(name)}: ${json(shown)}`);
  return `{\n${lines.join(",\n")}\n}`;
}

/** @param {string} title @param {string} about @param {Child} actions @param {Child} body */
function panel(title, about, actions, body) {
  const top = h("header", null, h("h3", null, title), h("small.muted", null, about), actions);
  const props = { key: title, class: `for-${title.toLowerCase()}`, "aria-label": title };
  return h("section.panel", props, top, h("div.whole", null, body));
}

/** @param {string} label */
function tool(label) {
  return { class: "quiet small", title: label, "aria-label": label };
}

/**
 * Return the buttons that turn a field into a filter or a column of the list of records.
 * @param {"key" | "value" | "header"} root
 * @returns {import("./json-text.js").FieldActions}
 */
function fieldActions(root) {
  return (steps, literal) => {
    // Filters treat a header as text, even if it contains JSON.
    if (here().view !== "records" || (root === "header" && steps.length > 1)) return null;
    const names = steps.map((step) =>
      /^"[A-Za-z_][\w-]*"$/.test(step) ? step.slice(1, -1) : step,
    );
    const needsRoot = root !== "value" || /^(key|value|headers?|)$/.test(names[0] ?? "");
    const path = (needsRoot ? [root, ...names] : names).join(".");
    const filter = () => {
      location.hash = changed({ filter: `${path} = ${literal}`, search: null, cursor: null });
    };
    const show = () => {
      const { columns } = here().query;
      if (columns?.split(", ").includes(path)) return;
      remember({}, { columns: columns ? `${columns}, ${path}` : path });
    };
    // The Filter and Columns fields do the same for the keyboard, without hundreds of tab stops.
    const props = (/** @type {string} */ label) => ({ ...tool(label), tabindex: -1 });
    return h(
      "span.actions",
      null,
      literal.length <= LITERAL_MAX && button(icon("filter"), filter, props(`Filter by ${path}`)),
      button(icon("column"), show, props(`Show ${path} as a column`)),
    );
  };
}
