// The table of a topic's or a broker's configs.

import { h } from "../core/dom.js";
import { filter } from "./controls.js";
import { readable } from "./figures.js";
import { badge, card, table } from "./panels.js";
import { sortedAs } from "./sorting.js";

/** @typedef {import("../core/dom.js").Child} Child */

/** @param {Config[]} configs @param {Query} query @param {(config: Config) => Child} [actions] */
export function configTable(configs, query, actions) {
  const wanted = (query.filter ?? "").trim().toLowerCase();
  const rows = table(
    ["Config", "Value", "Source", ...(actions ? [""] : [])],
    configs
      .filter((config) => config.name.includes(wanted))
      .map((config) => [
        config.name,
        h("span", { title: documentationOf(config) }, breakable(config.name)),
        valueCell(config),
        config.isOwn ? badge("info", config.source) : h("span.muted", null, config.source),
        ...(actions ? [actions(config)] : []),
      ]),
    "No config matches the filter.",
  );
  return card("Configs", filter("Filter by name", query), h("div.configs", null, rows));
}

/** @param {string | null} value */
export function configValue(value) {
  return value || h("span.absent", null, value === null ? "none" : "empty");
}

/** Return a config's documentation without the HTML tags that Kafka puts in it. @param {Config} config */
export function documentationOf(config) {
  return config.documentation?.replace(/<\/?[a-z][^>]*>/g, "");
}

/** Let a narrow screen wrap a name after its dots instead of within a word. @param {string} name */
function breakable(name) {
  return name.split(/(?<=\.)/).map((word) => [word, h("wbr")]);
}

/** @param {Config} config */
function valueCell({ name, value, isSensitive }) {
  if (isSensitive) return h("span.absent", null, "hidden");
  const text = readable(name, value);
  return text ? sortedAs(value, [text, h("small.muted.exact", null, value)]) : configValue(value);
}
