// The list of groups of all types, with their members, topics and lag.

import { address } from "../core/address.js";
import { h } from "../core/dom.js";
import { count } from "../core/format.js";
import { live } from "../core/live.js";
import { filter, pager } from "../parts/controls.js";
import { total, unknown } from "../parts/figures.js";
import { noneOrUnknown, tally } from "../parts/outage.js";
import { badge, groupLink, heading, loaded, table, topicLink } from "../parts/panels.js";

/** @template T @typedef {import("../core/live.js").Live<T>} Live */
/** @typedef {import("../core/dom.js").Child} Child */

const NOTABLE_LAG = 100;
const COLUMNS = {
  id: "Group",
  lag: "#Lag",
  lost: "#Lost",
  cause: "Why it is behind",
  state: "State",
  members: "#Members",
  topics: "Topics",
  type: "Type",
};

/** @param {string} state */
export function stateBadge(state) {
  if (state === "Stable") return badge("good", state);
  return badge(["Empty", "Dead", ""].includes(state) ? "plain" : "warn", state || "unknown");
}

/** @param {LagTotals} totals */
export function totalLag({ lag, lagLimit, isPartial }) {
  return lagLimit === null ? total(lag, isPartial) : `up to ${count(lagLimit)}`;
}

/** Show how many offsets were deleted unread. @param {Long | null} lost */
export function lostCell(lost) {
  if (lost === null) return unknown();
  return lost === "0" ? h("span.muted", null, "0") : badge("bad", count(lost));
}

/** @param {Query} query */
export function groupsView(query) {
  const groups = /** @type {Live<GroupList>} */ (live("groups", query));
  return [
    heading(
      "Groups",
      groups.value && tally(groups.value, "group"),
      filter("Filter by name", query),
    ),
    loaded(groups, (list) => [h("section.card", null, rows(list, query)), pager(list)]),
  ];
}

/** @param {GroupList} list @param {Query} query */
function rows(list, query) {
  const none = query.filter ? "No group matches the filter." : "No groups were found.";
  return table(
    COLUMNS,
    list.rows.map(({ id, state, type, figures }) => {
      const cell = (/** @type {(known: GroupFigures) => Child} */ show) =>
        figures ? show(figures) : unknown(list.isPending);
      return [
        id,
        groupLink(id),
        cell(totalLag),
        cell(({ lost }) => lostCell(lost)),
        figures && cause(id, figures),
        stateBadge(state),
        cell(({ members }) => count(members)),
        cell(topicNames),
        type,
      ];
    }),
    noneOrUnknown(list, none),
  );
}

/** @param {string} id @param {GroupFigures} figures */
function cause(id, { cause, lag, members }) {
  // Only the group's page has the history that shows whether its members are slow or stuck.
  const isOpen = members > 0 && (cause !== null || Number(lag) >= NOTABLE_LAG);
  const link = isOpen && h("a", { href: address("group", { id }) }, "Find the cause");
  return h("div.row", null, cause && badge("warn", cause), link);
}

/** @param {GroupFigures} figures */
function topicNames({ topics, topicCount }) {
  if (!topicCount) return h("span.muted", null, "none");
  const more = topicCount > topics.length && ` and ${count(topicCount - topics.length)} more`;
  return [topics.map((name, index) => [index > 0 && ", ", topicLink(name)]), more];
}
