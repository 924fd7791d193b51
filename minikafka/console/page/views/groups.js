// The list of groups of all types, with their members, topics and lag.

import { h } from "../core/dom.js";
import { count, plural } from "../core/format.js";
import { live } from "../core/live.js";
import { filter, pager } from "../parts/controls.js";
import { badge, groupLink, heading, loaded, table } from "../parts/panels.js";

/** @template T @typedef {import("../core/live.js").Live<T>} Live */

/** @param {string} state */
export function stateBadge(state) {
  if (state === "Stable") return badge("good", state);
  return badge(["Empty", "Dead", ""].includes(state) ? "plain" : "warn", state || "unknown");
}

/** @param {Query} query */
export function groupsView(query) {
  const groups = /** @type {Live<Incomplete & Paged<GroupRow>>} */ (live("groups", query, 2000));
  return [
    heading(
      "Groups",
      groups.value && plural(groups.value.total, "group"),
      filter("Filter by name", query),
    ),
    loaded(groups, (list) => [h("section.card", null, rows(list, query)), pager(list)]),
  ];
}

/** @param {Paged<GroupRow>} list @param {Query} query */
function rows(list, query) {
  const lags = new Map(/** @type {Live<ByName>} */ (live("groups/lags", query, 2000)).value);
  return table(
    ["Group", "State", "Type", "#Lag"],
    list.rows.map(({ id, state, type }) => [
      id,
      groupLink(id),
      stateBadge(state),
      type,
      count(lags.get(id)),
    ]),
    query.filter ? "No group matches the filter." : "No groups were found.",
  );
}
