// The list of the schema registry's subjects.

import { address } from "../core/address.js";
import { h } from "../core/dom.js";
import { plural } from "../core/format.js";
import { about, live } from "../core/live.js";
import { filter, pager } from "../parts/controls.js";
import { unknown } from "../parts/figures.js";
import { empty, heading, loaded, table } from "../parts/panels.js";

const COLUMNS = {
  subject: "Subject",
  type: "Format",
  version: "#Latest version",
  schemaId: "#Schema id",
  compatibility: "Compatibility",
};
/** @type {Record<string, string>} */
const FORMATS = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };

/** @param {string} type */
export function formatName(type) {
  return FORMATS[type] ?? type;
}

/** @param {Query} query */
export function schemasView(query) {
  if (about()?.registry === false) {
    const advice = "To see schemas, start the console with --schema-registry URL.";
    return [heading("Schemas"), h("section.card", null, empty(advice))];
  }
  /** @type {import("../core/live.js").Live<SubjectList>} */
  const subjects = live("schemas", query, 2000);
  return [
    heading(
      "Schemas",
      subjects.value && plural(subjects.value.total, "subject"),
      filter("Filter by name", query),
    ),
    loaded(subjects, (list) => [h("section.card", null, rows(list, query)), pager(list)]),
  ];
}

/** @param {SubjectList} list @param {Query} query */
function rows(list, query) {
  const missing = unknown(list.isPending);
  return table(
    COLUMNS,
    list.rows.map(({ subject, latest }) => [
      subject,
      h("a", { href: address("schema", { name: subject }) }, subject),
      latest ? formatName(latest.type) : missing,
      latest?.version ?? missing,
      latest?.schemaId ?? missing,
      latest?.compatibility ?? missing,
    ]),
    query.filter ? "No subject matches the filter." : "The registry has no subjects yet.",
  );
}
