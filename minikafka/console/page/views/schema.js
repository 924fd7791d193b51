// The view of one subject. It shows a version and its differences from another one, and checks
// whether a changed schema would be compatible.

import { address, changed } from "../core/address.js";
import { h } from "../core/dom.js";
import { partOf } from "../core/format.js";
import { live, mayChange } from "../core/live.js";
import { post } from "../core/server.js";
import { button, entered, field, select } from "../parts/controls.js";
import { copyButton } from "../parts/copy-button.js";
import { openForm } from "../parts/dialog.js";
import { jsonTree } from "../parts/json-text.js";
import { card, empty, heading, loaded, notice, table } from "../parts/panels.js";
import { once } from "../parts/record-content.js";
import { formatName } from "./schemas.js";

/** @type {Record<string, string>} */
const LEVELS = {
  BACKWARD: "Consumers with a new schema must be able to read data of",
  FORWARD: "Data with a new schema must be readable by consumers of",
  FULL: "A new schema must be both backward and forward compatible with",
};
const TAGS = { same: "div", removed: "del", added: "ins", skipped: "div.muted" };

/** @param {Query} query */
export function schemaView({ name = "", version, against }) {
  /** @type {import("../core/live.js").Live<SchemaView>} */
  const schema = live("schema", { name, version, against }, 30_000);
  const { value } = schema;
  const check = value && mayChange() && button("Check compatibility", () => checkForm(name, value));
  const summary = value && [
    `${formatName(value.type)} · `,
    `${partOf(value.versions.length, value.versionCount, "version")} · `,
    `compatibility ${value.compatibility ?? "unknown"}`,
  ];
  return [heading(name, summary, check), loaded(schema, details)];
}

/** @param {SchemaView} schema */
function details(schema) {
  const { version, against, versions, references } = schema;
  const labels = Object.fromEntries(versions.map((each) => [each, `Version ${each}`]));
  /** @param {(value: string) => Changes} changes */
  const goes = (changes) => (/** @type {Event} */ event) => {
    location.hash = changed(changes(entered(event)));
  };
  const shown = { value: version, onchange: goes((version) => ({ version, against: null })) };
  const other = { value: against ?? "", onchange: goes((against) => ({ version, against })) };
  const copy = !schema.isCut && copyButton("schema", "schema", () => schema.text);
  return [
    h(
      "div.toolbar",
      { key: "versions" },
      field("Show", select(labels, shown)),
      versions.length > 1 && field("Compare with", select(labels, other)),
    ),
    schema.isCut && notice("info", "The schema is so large that only its beginning is shown."),
    h(
      "div.columns",
      { key: "schema" },
      card(`Version ${version}`, [`schema id ${schema.schemaId}`, copy], source(schema)),
      h(
        "div.stack",
        null,
        card(against ? `Changes from version ${against}` : "Changes", null, changes(schema)),
        references.length > 0 && card("References", null, referenceTable(references)),
      ),
    ),
  ];
}

/** @param {SchemaView} schema */
function source(schema) {
  const { type, text } = schema;
  const draw = () => h("div.content", null, type === "PROTOBUF" ? text : jsonTree(text));
  return h("div.whole", { key: schema.version, tabindex: 0 }, once(schema, draw));
}

/** @param {SchemaView} schema */
function changes({ against, changes }) {
  if (!against) return empty("This is the first version.");
  if (!changes.length) return empty("There are no differences.");
  const lines = once(changes, () => changes.map(([kind, text]) => h(TAGS[kind], null, text)));
  return h("div.whole.content.changes", { tabindex: 0 }, lines);
}

/** @param {SchemaView["references"]} references */
function referenceTable(references) {
  return table(
    ["Name", "Subject", "#Version"],
    references.map(({ name, subject, version }) => [
      name,
      name,
      h("a", { href: address("schema", { name: subject, version }) }, subject),
      version,
    ]),
    "",
  );
}

/** Explain a compatibility level. @param {string | null} level */
function rule(level) {
  if (!level) return "The check registers nothing.";
  const [direction = "", transitive] = level.split("_");
  const versions = transitive ? "all earlier versions" : "the latest version";
  const meaning = LEVELS[direction] ? `${LEVELS[direction]} ${versions}` : "Any schema is accepted";
  return `The subject's level is ${level}. ${meaning}. The check registers nothing.`;
}

/** @param {string} name @param {SchemaView} schema */
function checkForm(name, { text, isCut, version, compatibility }) {
  /** @type {{ text: string, reasons: string[] } | undefined} */
  let checked;
  const editor = { name: "text", rows: 16, required: true, spellcheck: "false", autofocus: true };
  const input = h("textarea.code", { ...editor, value: isCut ? "" : text });
  openForm({
    title: `Check a new version of ${name}`,
    isWide: true,
    onlyReads: true,
    staysOpen: true,
    body: (values) => [
      field("Schema", input, rule(compatibility)),
      checked && checked.text === values.text && verdict(checked.reasons),
    ],
    action: "Check",
    submit: async ({ text = "" }) => {
      checked = undefined;
      checked = { text, ...(await post("schema/check", { name, version, text })) };
    },
  });
}

/** @param {string[]} reasons */
function verdict(reasons) {
  if (!reasons.length) return notice("good", "The schema is compatible.");
  const items = reasons.map((reason) => h("li", null, reason));
  return notice("bad", "The schema is not compatible.", h("ul", null, items));
}
