// Resetting a group's offsets: first a plan, then exactly the offsets that the plan has shown.

import { h } from "../core/dom.js";
import { count, fromField, plural, ZONE } from "../core/format.js";
import { post } from "../core/server.js";
import { field, select } from "./controls.js";
import { openForm } from "./dialog.js";
import { table } from "./panels.js";

const TARGETS = {
  earliest: "The start",
  latest: "The end",
  time: "A time",
  offset: "An offset",
  shift: "Forward or back by",
};
const MOST_ROWS = 200;

/** @param {string} id @param {GroupView} group */
export function resetOffsets(id, { topics, type }) {
  const choices = { "": "All of its topics", ...Object.fromEntries(topics.map((t) => [t, t])) };
  const when = { name: "time", type: "datetime-local", step: 1, required: true };
  const number = { name: "number", pattern: "-?[0-9]+", required: true };
  openForm({
    title: `Reset the offsets of ${id}`,
    body: ({ to }) => [
      field("Topic", select(choices, { name: "topic", value: "" })),
      field("To", select(TARGETS, { name: "to" })),
      to === "time" && field(`Time in ${ZONE}`, h("input", when)),
      (to === "offset" || to === "shift") && field("Number", h("input", number)),
    ],
    action: "Show what that would do",
    submit: async ({ topic, to, time, number }) => {
      const plan = await post("group/plan", { id, topic, to, number: number ?? fromField(time) });
      confirm(id, type, plan.moves);
    },
  });
}

/** @param {Move} move */
function effect(move) {
  if (move.old === null) return "starts here";
  const ahead = BigInt(move.new) - BigInt(move.old);
  if (ahead === 0n) return "stays";
  return ahead > 0 ? `skips ${count(ahead)}` : `reads ${count(-ahead)} again`;
}

/** @param {string} id @param {string} type @param {Move[]} moves */
function confirm(id, type, moves) {
  const body = () => [
    table(
      ["Partition", "#Now", "#Then", "The group"],
      moves.slice(0, MOST_ROWS).map((move) => {
        const place = `${move.topic}-${move.partition}`;
        return [place, place, count(move.old), count(move.new), effect(move)];
      }),
      "The group has no offsets.",
    ),
    moves.length > MOST_ROWS && h("p.muted", null, `And ${count(moves.length - MOST_ROWS)} more.`),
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
export function forgetTopic(id, { topics, type }) {
  const choices = Object.fromEntries(topics.map((topic) => [topic, topic]));
  const hint = "The group loses its place in this topic. Its other offsets and all records stay.";
  openForm({
    title: `Delete offsets of ${id}?`,
    body: () => field("Topic", select(choices, { name: "topic" }), hint),
    action: "Delete the offsets",
    destroys: true,
    submit: ({ topic }) => post("group/forget", { id, type, topic }),
  });
}
