// The editors for a key, a value and the headers. Each holds its own state, and knows which
// arguments of the request it contributes.

import { h } from "../core/dom.js";
import { about } from "../core/live.js";
import { get, messageOf } from "../core/server.js";
import { button, entered, field, select } from "./controls.js";
import { icon } from "./icons.js";
import { notice } from "./panels.js";

/** @typedef {() => void} Redraw */

// Null is a separate choice, because it differs from both an empty string and the text "null".
const HEADER_KINDS = { text: "Text", hex: "Hex", int32: "int32", int64: "int64", null: "Null" };
const KINDS = { json: "JSON", ...HEADER_KINDS, double: "double" };
const NULL_HINTS = {
  key: "Without a key, the producer chooses the partition.",
  value: "A null value is a tombstone, so compaction removes the key.",
};
const CODE = { spellcheck: "false", autocapitalize: "off", class: "code" };

/**
 * Return the properties that connect a control to a property of an object.
 * @template {string} Name @param {Record<Name, string>} state @param {Name} name
 */
function bound(state, name) {
  /** @param {Event} event */
  function oninput(event) {
    state[name] = entered(event);
  }
  return { value: state[name], oninput };
}

export class PartEditor {
  /** @param {string} topic @param {"key" | "value"} part @param {DraftPart} [original] */
  constructor(topic, part, original) {
    this.topic = topic;
    this.part = part;
    this.note = original?.note ?? "";
    const { as = "text", text = "", schema = "", message } = original ?? {};
    this.state = { as, text, schema, message: message ?? "" };
    this.original = original && { ...this.state };
    /** @type {SchemaChoice | null} */
    this.schema = null;
    /** @type {string | undefined} The latest example, which another schema's example replaces. */
    this.example = undefined;
    this.problem = "";
    this.hasSchema = false;
  }

  /** Whether the part is sent. An unchanged part is copied byte for byte by the server instead. */
  get isEdited() {
    // A text area turns carriage returns into line feeds, which is not an edit by the user.
    const plain = (/** @type {unknown} */ state) =>
      JSON.stringify(state, (name, each) =>
        name === "text" ? each.replace(/\r\n?/g, "\n") : each,
      );
    return plain(this.state) !== plain(this.original);
  }

  /** Whether the key is sent as null, because all records with an empty key share a partition. */
  get isBlankKey() {
    return this.part === "key" && this.state.as === "text" && !this.state.text && this.isEdited;
  }

  /** Whether the topic has a schema that the entered data does not use. */
  get lacksSchema() {
    const isPlain = !this.isBlankKey && !["registry", "null"].includes(this.state.as);
    return this.hasSchema && this.isEdited && isPlain;
  }

  arguments() {
    const { part, state } = this;
    if (!this.isEdited) return {};
    if (this.isBlankKey) return { keyAs: "null" };
    const schema = { [`${part}Schema`]: state.schema, [`${part}Message`]: state.message };
    return { [part]: state.text, [`${part}As`]: state.as, ...schema };
  }

  /** Look up the schema, and use it for a new record unless the user was faster. */
  async start() {
    if (!about()?.registry) return;
    await this.lookUp();
    const text = this.schema?.example;
    this.hasSchema = Boolean(text);
    if (!text || this.original || this.state.text || this.state.as !== "text") return;
    Object.assign(this.state, { as: "registry", text });
  }

  async lookUp() {
    const { topic: name, part, state } = this;
    const example = this.example;
    const choice = { [`${part}Schema`]: state.schema, [`${part}Message`]: state.message };
    try {
      this.schema = /** @type {SchemaChoice} */ (
        await get("record/schema", { name, part, ...choice })
      );
      this.problem = "";
      this.example = this.schema.example ?? example;
      const isUntouched = !state.text || state.text === example;
      if (state.as === "registry" && isUntouched && example !== undefined) {
        state.text = this.schema.example ?? state.text;
      }
    } catch (error) {
      this.schema = null;
      this.problem = messageOf(error);
    }
  }

  /** @param {Redraw} redraw */
  draw(redraw) {
    const { part, state } = this;
    const label = part === "key" ? "Key" : "Value";
    const isNull = state.as === "null";
    const [least, most] = part === "key" ? [1, 5] : [4, 16];
    const rows = Math.min(most, Math.max(least, state.text.split("\n", most).length));
    const text = { ...CODE, ...bound(state, "text"), name: part, rows, disabled: isNull };
    const kinds = about()?.registry ? { ...KINDS, registry: "Schema registry" } : KINDS;
    const emptyHint = this.isBlankKey
      ? "A blank key is sent as null. For a key of zero bytes, choose Hex."
      : !state.text && "An empty field is sent as zero bytes, not as null.";
    return h(
      "div.editor",
      { key: part },
      h(
        "div.pair",
        null,
        field(label, h("textarea", text), isNull ? NULL_HINTS[part] : emptyHint),
        field(`${label} as`, select(kinds, { ...bound(state, "as"), name: `${part}As` })),
      ),
      state.as === "registry" && this.schemaFields(label, redraw),
      this.note && notice("warn", this.note),
    );
  }

  /** @param {string} label @param {Redraw} redraw */
  schemaFields(label, redraw) {
    const { state } = this;
    const lookUp = () => this.lookUp().then(redraw);
    const onchange = () => {
      state.message = "";
      return lookUp();
    };
    const name = { ...bound(state, "schema"), placeholder: `${this.topic}-${this.part}`, onchange };
    const messages = this.schema?.messages ?? [];
    const choices = Object.fromEntries(messages.map((each) => [each, each]));
    const message = { ...bound(state, "message"), value: state.message || messages[0] };
    const hint = this.schema?.label;
    return h(
      "div.pair.even",
      null,
      field(`${label} subject or schema id`, h("input", name), hint),
      messages.length > 1 &&
        field(`${label} message type`, select(choices, { ...message, onchange: lookUp })),
    );
  }
}

export class HeadersEditor {
  /** @param {DraftHeader[]} [original] */
  constructor(original = []) {
    this.original = JSON.stringify(original);
    this.rows = original;
    this.stored = new Set(original);
  }

  arguments() {
    const headers = this.rows.filter((row) => row.name || row.value || this.stored.has(row));
    return JSON.stringify(this.rows) === this.original ? {} : { headers };
  }

  /** @param {Redraw} redraw */
  draw(redraw) {
    /** @param {DraftHeader[]} rows */
    const change = (rows) => {
      this.rows = rows;
      redraw();
    };
    const rows = this.rows.map((row, index) => {
      const label = (/** @type {string} */ what) => ({ "aria-label": `${what} ${index + 1}` });
      const name = { ...bound(row, "name"), ...label("Name of header"), placeholder: "name" };
      const value = { ...bound(row, "value"), ...label("Content of header") };
      const remove = () => change(this.rows.toSpliced(index, 1));
      return h(
        "div.header-row",
        null,
        h("input", { ...CODE, ...name }),
        h("input", { ...CODE, ...value, disabled: row.valueAs === "null" }),
        select(HEADER_KINDS, { ...bound(row, "valueAs"), ...label("Format of header") }),
        button(icon("remove"), remove, { class: "quiet", ...label("Remove header") }),
      );
    });
    const add = () => change([...this.rows, { name: "", value: "", valueAs: "text" }]);
    const more = h("div", null, button("Add a header", add, { class: "quiet small" }));
    return h("div.field", { key: "headers" }, h("span", null, "Headers"), rows, more);
  }
}
