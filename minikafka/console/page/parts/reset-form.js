// The forms for resetting and deleting a group's offsets. A reset first shows a plan and then
// commits exactly the planned offsets.

import { h } from "../core/dom.js";
import { count, fromField, plural, ZONE } from "../core/format.js";
import { post } from "../core/server.js";
import { field, select } from "./controls.js";
import { openForm } from "./dialog.js";
import { notice, table } from "./panels.js";

const TARGETS = {
  earliest: "Earliest offset",
  latest: "Latest offset",
  time: "Date and time",
  offset: "Specific offset",
  shift: "Shift by a number of offsets",
};
const MAX_ROWS = 200;
/** No topic can have this name. */
const OTHER = "*";

/** @param {string} id @param {GroupView} group @param {Position} [only] the partition to reset */
export function resetOffsets(id, { topics, type }, only) {
  const choices = {
    "": "All of the group's topics",
    ...Object.fromEntries(topics.map((t) => [t, t])),
    [OTHER]: "Another topic…",
  };
  const when = { name: "time", type: "datetime-local", step: 1, required: true };
  const number = { name: "number", pattern: "-?[0-9,]+", required: true };
  openForm({
    title: `Reset the ${only ? `offset in ${only.topic}-${only.partition}` : "offsets"} of ${id}`,
    body: ({ to, topic }) => [
      !only && topics.length > 0 && field("Topic", select(choices, { name: "topic", value: "" })),
      (topic === OTHER || !topics.length) &&
        field("Topic name", h("input", { name: "typed", required: true })),
      field("Reset to", select(TARGETS, { name: "to" })),
      to === "time" && field(`Time in ${ZONE}`, h("input", when)),
      (to === "offset" || to === "shift") && field("Number", h("input", number)),
    ],
    action: "Preview the reset",
    onlyReads: true,
    submit: ({ topic, typed, to, time, number }) => {
      const where = { topic: only?.topic ?? typed ?? topic, partition: only?.partition };
      return post("group/plan", { id, ...where, to, number: number ?? fromField(time) });
    },
    next: (plan) => confirm(id, type, plan),
  });
}

/** @param {Move} move */
function effect(move) {
  if (move.old === null) return "starts here";
  const ahead = BigInt(move.new) - BigInt(move.old);
  if (ahead === 0n) return "no change";
  return ahead > 0 ? `skips ${count(ahead)}` : `rereads ${count(-ahead)}`;
}

/** @param {string} id @param {string} type @param {ResetPlan} plan */
function confirm(id, type, { moves, warning }) {
  const body = () => [
    warning && notice("warn", warning),
    table(
      ["Partition", "#Current offset", "#New offset", "Effect"],
      moves.slice(0, MAX_ROWS).map((move) => {
        const name = `${move.topic}-${move.partition}`;
        return [name, name, count(move.old), count(move.new), effect(move)];
      }),
      "The group has no offsets.",
    ),
    moves.length > MAX_ROWS && h("p.muted", null, `And ${count(moves.length - MAX_ROWS)} more.`),
  ];
  openForm({
    title: `Reset ${plural(moves.length, "offset")} of ${id}?`,
    body,
    action: "Reset",
    destroys: true,
    submit: () => post("group/reset", { id, type, moves }),
  });
}

/** @param {string} id @param {GroupView} group */
export function deleteOffsets(id, { topics, type }) {
  const choices = Object.fromEntries(topics.map((topic) => [topic, topic]));
  const hint =
    "The group's offsets for this topic are deleted. Other offsets and all records are kept.";
  openForm({
    title: `Delete offsets of ${id}?`,
    body: () => field("Topic", select(choices, { name: "topic" }), hint),
    action: "Delete the offsets",
    destroys: true,
    submit: ({ topic }) => post("group/forget", { id, type, topic }),
    summary: ({ topic }) => `Delete the offsets of ${id} in ${topic}`,
  });
}
