// The view of one group, with its members and their partitions, its lag and its
// rebalances.

import { address } from "../core/address.js";
import { h } from "../core/dom.js";
import { count, plural, short } from "../core/format.js";
import { live, mayChange } from "../core/live.js";
import { post } from "../core/server.js";
import { chart } from "../parts/chart.js";
import { button, pager } from "../parts/controls.js";
import { openForm } from "../parts/dialog.js";
import { card, heading, loaded, table, topicLink } from "../parts/panels.js";
import { deleteOffsets, resetOffsets } from "../parts/reset-form.js";
import { timeline } from "../parts/timeline.js";
import { stateBadge } from "./groups.js";

/** @param {Query} query */
export function groupView({ id = "", page }) {
  /** @type {import("../core/live.js").Live<GroupView>} */
  const group = live("group", { id, page }, 500);
  const { value } = group;
  const kind =
    value && [value.type && `${value.type} group`, value.assignor].filter(Boolean).join(" · ");
  return [
    heading(
      [id, value && stateBadge(value.state)],
      kind,
      value && mayChange() && actions(id, value),
    ),
    loaded(group, details),
  ];
}

/** @param {string} id @param {GroupView} group */
function actions(id, group) {
  const idle = group.memberCount ? { disabled: true, title: "Stop the group's members first" } : {};
  const remove = () =>
    openForm({
      title: `Delete ${id}?`,
      body: () =>
        h("p", null, "This deletes the group's committed offsets. No records are deleted."),
      action: "Delete the group",
      destroys: true,
      submit: async () => {
        await post("group/delete", { id });
        location.hash = address("groups");
      },
    });
  return [
    button("Reset offsets", () => resetOffsets(id, group), idle),
    button("Delete offsets", () => deleteOffsets(id, group), { disabled: !group.topics.length }),
    button("Delete", remove, { class: "risky", ...idle }),
  ];
}

/** @param {GroupView} group */
function details(group) {
  const isQueue = group.type === "share";
  const steps = timeline(group.timeline, "The steps of each rebalance will appear here.");
  return [
    h(
      "div.columns",
      { key: "now" },
      h(
        "div.stack",
        null,
        chart(isQueue ? "Backlog, in records" : "Lag, in offsets", group.lags, short),
        card("Members", plural(group.memberCount, "member"), members(group)),
      ),
      card("Rebalances", null, steps),
    ),
    card("Partitions", null, positions(group, isQueue)),
    pager(group),
  ];
}

/** @param {GroupView} group */
function members(group) {
  return table(
    ["Member", "Assigned partitions"],
    group.members.map(({ id, name, client, host, instance, owns, ownsCount, standbys }) => {
      const chips = owns.map((each) => h("span.badge.plain.arrives", { key: each }, each));
      const more = ownsCount > owns.length && `and ${count(ownsCount - owns.length)} more`;
      const origin = h("p.muted", null, [instance && client, host].filter(Boolean).join(" · "));
      const owned = h("div.row", null, chips, more, !ownsCount && h("span.muted", null, "none"));
      const spare = standbys.length > 0 && h("p.muted", null, `Standby: ${standbys.join(", ")}`);
      return [id, [h("span", { title: id }, name), origin], [owned, spare]];
    }),
    "The group has no members.",
  );
}

/** @param {GroupView} group @param {boolean} isQueue */
function positions(group, isQueue) {
  const most = Math.max(1, ...group.rows.map(({ lag }) => Number(lag)));
  const [position, behind] = isQueue ? ["#Start offset", "#Backlog"] : ["#Committed", "#Lag"];
  return table(
    ["Partition", "Member", position, "#End offset", behind, ""],
    group.rows.map(({ topic, partition, committed, end, lag, owners }) => [
      `${topic}-${partition}`,
      topicLink(topic, `${topic}-${partition}`),
      owners.join(", ") || h("span.muted", null, "unassigned"),
      count(committed),
      count(end),
      count(lag),
      h("div.meter", { "--share": `${(Number(lag) / most) * 100}%` }),
    ]),
    "The group has no committed offsets and no assigned partitions.",
  );
}
