// The view of a topic's configs and their sources. Each change affects one config.

import { h } from "../core/dom.js";
import { live, mayChange } from "../core/live.js";
import { post } from "../core/server.js";
import { button, field, filter } from "../parts/controls.js";
import { openForm } from "../parts/dialog.js";
import { badge, card, loaded, notice, table } from "../parts/panels.js";
import { topicFrame } from "../parts/topic-frame.js";

const DELETING = /^(local\.)?retention\.|^cleanup\.policy$/;

/** @param {Query} query */
export function configsView(query) {
  const { name = "" } = query;
  /** @type {import("../core/live.js").Live<Config[]>} */
  const configs = live("topic/configs", { name }, 5000);
  const rows = (/** @type {Config[]} */ all) =>
    table(
      ["Config", "Value", "Source", ""],
      all
        .filter((config) => config.name.includes(query.filter ?? ""))
        .map((config) => [
          config.name,
          config.name,
          shown(config.value),
          config.isOwn ? badge("info", config.source) : h("span.muted", null, config.source),
          mayChange() && actions(name, config),
        ]),
      "No config matches the filter.",
    );
  const search = filter("Filter by name", query);
  return [topicFrame(name), loaded(configs, (all) => card("Configs", search, rows(all)))];
}

/** @param {string | null} value */
function shown(value) {
  return value || h("span.absent", null, value === null ? "none" : "empty");
}

/** @param {string} name @param {Config} config */
function actions(name, config) {
  const label = { class: "quiet", "aria-label": `Change ${config.name}` };
  return h(
    "div.row.end",
    null,
    config.isOwn && button("Reset to default", () => revert(name, config), { class: "quiet" }),
    button("Change", () => change(name, config), label),
  );
}

/** @param {Config} config @param {string | null} value */
function preview(config, value) {
  const warning = DELETING.test(config.name) && " Records outside the new limits will be deleted.";
  const words = [
    "The value changes from ",
    h("b", null, shown(config.value)),
    " to ",
    h("b", null, shown(value)),
  ];
  return notice(warning ? "warn" : "info", words, ". Other configs are not affected.", warning);
}

/** @param {string} name @param {Config} config */
function change(name, config) {
  const input = h("input", { name: "value", value: config.value });
  const documentation = config.documentation?.replace(/<\/?[a-z][^>]*>/g, "");
  openForm({
    title: `Change ${config.name}`,
    body: ({ value }) => [
      field("Value", input, documentation),
      preview(config, value ?? config.value),
    ],
    action: "Change",
    submit: ({ value }) => post("topic/configure", { name, key: config.name, value }),
  });
}

/** @param {string} name @param {Config} config */
function revert(name, config) {
  openForm({
    title: `Reset ${config.name} to its default?`,
    body: () => preview(config, config.fallback ?? "its default"),
    action: "Reset to default",
    submit: () => post("topic/configure", { name, key: config.name, value: null }),
  });
}
