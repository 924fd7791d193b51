// The view of one group, with its members and their partitions, its lag and its
// rebalances.

import { address } from "../core/address.js";
import { h } from "../core/dom.js";
import { count, partOf, plural, short } from "../core/format.js";
import { live, mayChange } from "../core/live.js";
import { post } from "../core/server.js";
import { chart } from "../parts/chart.js";
import { button, pager } from "../parts/controls.js";
import { openForm } from "../parts/dialog.js";
import { figure, total } from "../parts/figures.js";
import { badge, card, facts, heading, loaded, table, topicLink } from "../parts/panels.js";
import { deleteOffsets, resetOffsets } from "../parts/reset-form.js";
import { timeline } from "../parts/timeline.js";
import { lostCell, stateBadge, totalLag } from "./groups.js";

/** @type {GroupView["verdict"]} */
const OUTDATED = ["plain", "unknown", "The console cannot see the group at the moment."];
const WHY_DISABLED = "why-disabled";

/** @param {Query} query */
export function groupView({ id = "", page, sort }) {
  /** @type {import("../core/live.js").Live<GroupView>} */
  const group = live("group", { id, page, sort }, 500);
  const { value } = group;
  const kind =
    value && [value.type && `${value.type} group`, value.assignor].filter(Boolean).join(" · ");
  return [
    heading(
      [id, value && stateBadge(value.state)],
      kind,
      value && mayChange() && actions(id, value),
    ),
    loaded(group, (value) =>
      details(id, group.error ? { ...value, causes: [], verdict: OUTDATED } : value),
    ),
  ];
}

/** @param {string} id @param {GroupView} group */
function actions(id, group) {
  const idle = whenIdle(group);
  const remove = () =>
    openForm({
      title: `Delete ${id}?`,
      body: () =>
        h("p", null, "This deletes the group's committed offsets. No records are deleted."),
      action: "Delete the group",
      destroys: true,
      submit: () => post("group/delete", { id }),
      destination: () => address("groups"),
    });
  const why = "Stop the group's members to reset its offsets or to delete it.";
  return [
    group.memberCount > 0 && h("small.muted", { id: WHY_DISABLED }, why),
    button("Reset offsets", () => resetOffsets(id, group), idle),
    button("Delete offsets", () => deleteOffsets(id, group), { disabled: !group.topics.length }),
    button("Delete", remove, { class: "risky", ...idle }),
  ];
}

/** Return the properties of a button that needs a group without members. @param {GroupView} group */
function whenIdle({ memberCount }) {
  return memberCount ? { disabled: true, "aria-describedby": WHY_DISABLED } : {};
}

/** @param {GroupView} group @param {boolean} isQueue */
function summary(group, isQueue) {
  const { lost, isPartial, memberCount, topics } = group;
  const items = reasons(group);
  return h(
    "section.card",
    { key: "summary" },
    facts(
      [isQueue ? "Backlog" : "Lag", totalLag(group)],
      ["Lost", total(lost, isPartial && group.missing.length > 0)],
      ["Members", count(memberCount)],
      ["Topics", count(topics.length)],
    ),
    items.length > 0 && h("ul.causes", { "aria-label": "Why it is behind" }, items),
  );
}

/** @param {GroupView} group */
function reasons({ causes, lost, verdict }) {
  /** @type {(tone: Tone, title: string, text: string) => import("../core/dom.js").Child} */
  const item = (tone, title, text) => h("li", { key: title }, badge(tone, title), text);
  const items = causes.map(({ title, text }) => item("warn", title, text));
  if (Number(lost) > 0) {
    const text =
      `Retention or an operator deleted ${plural(lost ?? 0, "offset")} that the group had not ` +
      "committed. They do not count as lag, because they can no longer be read.";
    items.push(item("bad", "records lost", text));
  }
  // A running group keeps this line without lag too, so that the page does not jump.
  if (verdict) items.push(item(...verdict));
  return items;
}

/** @param {string} id @param {GroupView} group */
function details(id, group) {
  const isQueue = group.type === "share";
  const lag = totalLag(group);
  const steps = timeline(group.timeline, "The steps of each rebalance will appear here.");
  return [
    summary(group, isQueue),
    h(
      "div.columns",
      { key: "now" },
      h(
        "div.stack",
        null,
        chart(isQueue ? "Backlog, in records" : "Lag, in offsets", group.lags, short, lag),
        card("Members", partOf(group.members.length, group.memberCount, "member"), members(group)),
      ),
      card("Rebalances", null, steps),
    ),
    card("Partitions", null, positions(id, group, isQueue)),
    pager(group),
  ];
}

/** @param {GroupView} group */
function members(group) {
  return table(
    ["Member", "Assigned partitions"],
    group.members.map((member) => {
      const { id, name, client, host, instance, owns, ownsCount, standbys, standbyCount } = member;
      const chips = owns.map((each) => h("span.badge.plain.arrives", { key: each }, each));
      const more = ownsCount > owns.length && `and ${count(ownsCount - owns.length)} more`;
      const origin = h("p.muted", null, [instance && client, host].filter(Boolean).join(" · "));
      const owned = h("div.row", null, chips, more, !ownsCount && h("span.muted", null, "none"));
      const tasks = `${partOf(standbys.length, standbyCount, "standby task")}: ${standbys.join(", ")}`;
      const spare = standbyCount > 0 && h("p.muted", null, tasks);
      return [id, [h("span", { title: id }, name), origin], [owned, spare]];
    }),
    "The group has no members.",
  );
}

/** @param {string} id @param {GroupView} group @param {boolean} isQueue */
function positions(id, group, isQueue) {
  const most = Math.max(1, ...group.rows.map(({ lag }) => Number(lag)));
  const columns = {
    partition: "Partition",
    lag: isQueue ? "#Backlog" : "#Lag",
    meter: "",
    lost: "#Lost",
    committed: isQueue ? "#Start offset" : "#Committed",
    end: "#End offset",
    member: "Member",
    reset: "",
  };
  const atMost = (/** @type {Long | number} */ n) => (Number(n) ? `up to ${count(n)}` : "0");
  const none = h("span.muted", null, "none");
  return table(
    columns,
    group.rows.map((row) => {
      const { topic, partition, committed, end, lag, possibleLag, lost, owners } = row;
      const name = `${topic}-${partition}`;
      const props = { class: "quiet", "aria-label": `Reset ${name}`, ...whenIdle(group) };
      const reset = button("Reset", () => resetOffsets(id, group, row), props);
      return [
        name,
        topicLink(topic, name),
        lag === null && end !== null ? figure(possibleLag, atMost) : figure(lag),
        lag !== null && h("div.meter", { "--share": `${(Number(lag) / most) * 100}%` }),
        committed === null ? none : lostCell(lost),
        committed === null ? none : count(committed),
        figure(end),
        owners ?? h("span.muted", null, "unassigned"),
        mayChange() && h("div.row.end", null, reset),
      ];
    }),
    "The group has no committed offsets and no assigned partitions.",
  );
}
