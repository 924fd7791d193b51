// The fields that select which records are listed, and how they are shown.

import { changed } from "../core/address.js";
import { h } from "../core/dom.js";
import { fromField, toField, ZONE } from "../core/format.js";
import { redraw } from "../core/live.js";
import { remember } from "../core/position.js";
import { button, entered, field, select } from "./controls.js";
import { formatFields } from "./record-content.js";
import { orderOf } from "./record-reading.js";

const ORDERS = { newest: "Newest first", oldest: "Oldest first", follow: "Follow new records" };
const OPTIONS = ["order", "partitions", "offset", "time", "columns", "keyAs", "valueAs"];
/** On a narrow screen, the options are hidden at first to leave room for the records. */
let showsOptions = false;

/** @param {Query} query */
export function recordToolbar(query) {
  /**
   * @param {string} name @param {Changes} [others] further changes
   * @param {(value: string) => string | null} [convert]
   */
  const bound = (name, others, convert = (value) => value || null) => ({
    value: query[name] ?? "",
    spellcheck: "false",
    autocapitalize: "off",
    onchange: (/** @type {Event} */ event) => {
      location.hash = changed({ [name]: convert(entered(event)), cursor: null, ...others });
    },
  });
  const search = { type: "search", placeholder: "Text in a key, value or header" };
  const filter = { type: "text", placeholder: "customer.id = 5 and header.source = web" };
  const columns = {
    ...bound("columns"),
    placeholder: "status, customer.id",
    onchange: (/** @type {Event} */ event) => remember({}, { columns: entered(event) || null }),
  };
  const order = orderOf(query);
  const from = query.order === "newest" ? "Back from" : "From";
  const offset = { inputmode: "numeric", ...bound("offset", { time: null }) };
  const when = { type: "datetime-local", step: 1, ...bound("time", { offset: null }, fromField) };
  const options = [
    field("Order", select(ORDERS, { ...bound("order"), value: order })),
    field("Partitions", h("input.narrow", { placeholder: "all, 3, 0-9", ...bound("partitions") })),
    order !== "follow" && [
      field(`${from} offset`, h("input.narrow", offset)),
      field(`${from} time (${ZONE})`, h("input", { ...when, value: toField(query.time) })),
    ],
    field("Columns", h("input.code", columns)),
    formatFields(query, ["keyAs", "Key as"], ["valueAs", "Value as"]),
  ];
  return h(
    "div.finder",
    { key: "toolbar" },
    h(
      "div.toolbar",
      null,
      field("Search", h("input", { ...search, ...bound("search") })),
      field("Filter", h("input.code", { ...filter, ...bound("filter") })),
      button("Skip to the records", focusFirstRecord, { class: "skip" }),
      optionsButton(query),
    ),
    h("div.toolbar.options", { class: showsOptions && "shown" }, options),
  );
}

/** @param {Query} query */
function optionsButton(query) {
  const usedCount = OPTIONS.filter((name) => query[name]).length;
  const toggle = () => {
    showsOptions = !showsOptions;
    redraw();
  };
  const state = { class: "more", "aria-expanded": String(showsOptions) };
  return button(usedCount ? `Options (${usedCount})` : "Options", toggle, state);
}

function focusFirstRecord() {
  document.querySelector("tr.summary")?.querySelector("button")?.focus();
}
