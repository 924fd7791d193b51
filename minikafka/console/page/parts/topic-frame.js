// The header that all views of a topic share, and the forms for expanding, emptying or deleting it.

import { address, here } from "../core/address.js";
import { h } from "../core/dom.js";
import { plural } from "../core/format.js";
import { mayChangeTopic } from "../core/live.js";
import { readAgain } from "../core/position.js";
import { get, post } from "../core/server.js";
import { button, field, tabs } from "./controls.js";
import { attempt, openForm, report, watchUser } from "./dialog.js";
import { heading, notice } from "./panels.js";
import { writeRecord } from "./record-form.js";

/** @param {string} name */
export function topicFrame(name) {
  const { view } = here();
  const actions = mayChangeTopic(name) && [
    button("Write a record", () => writeRecord(name)),
    button("Add partitions", () => withOutline(name, grow)),
    button("Empty", () => withOutline(name, empty), { class: "risky" }),
    button("Delete", () => remove(name), { class: "risky" }),
  ];
  return [
    heading(name, null, actions),
    tabs(
      ["Records", address("records", { name }), view.startsWith("record")],
      ["Partitions", address("topic", { name }), view === "topic"],
      ["Configs", address("configs", { name }), view === "configs"],
      ["Dead letters", address("dead-letters", { name }), view === "dead-letters"],
    ),
  ];
}

/**
 * Open a form that depends on the topic's current state.
 * @param {string} name @param {(name: string, outline: TopicOutline) => void} open
 */
function withOutline(name, open) {
  const isWaiting = watchUser();
  const work = get("topic/outline", { name }).then((found) => isWaiting() && open(name, found));
  return attempt(`describe ${name}`, work);
}

/** @param {string} name @param {TopicOutline} outline */
function grow(name, { partitions: now }) {
  const total = { name: "partitions", type: "number", min: now + 1, value: now + 1 };
  openForm({
    title: `Add partitions to ${name}`,
    body: ({ partitions }) => {
      const added = Number(partitions ?? total.value) - now;
      const effect = Number.isInteger(added) && added > 0 && ` This adds ${added}.`;
      return [
        field(
          "Total number of partitions",
          h("input", { ...total, required: true }),
          "This cannot be undone. Keys will map to different partitions, so a consumer may read " +
            "a key's new records before its old ones.",
        ),
        notice("info", `The topic has ${plural(now, "partition")}.`, effect),
      ];
    },
    action: "Add partitions",
    submit: (values) => post("topic/grow", { name, ...values }),
  });
}

function confirmation() {
  return field("Type the topic's name to confirm", h("input", { name: "confirm", required: true }));
}

/** @param {string} name @param {TopicOutline} outline */
function empty(name, { whyNotEmptied }) {
  if (whyNotEmptied) return report(`Cannot empty ${name}`, () => notice("bad", whyNotEmptied));
  const text =
    "This deletes all records of the topic, and cannot be undone. The topic keeps its partitions " +
    "and configs, and offsets continue where they are. Groups lose what they have not read yet.";
  openForm({
    title: `Empty ${name}?`,
    body: () => [h("p", null, text), confirmation()],
    action: "Delete all records",
    destroys: true,
    submit: async (values) => {
      await post("topic/empty", { name, ...values });
      if (here().query.name === name) readAgain();
    },
  });
}

/** @param {string} name */
function remove(name) {
  openForm({
    title: `Delete ${name}?`,
    body: () => [
      h("p", null, "This deletes all records of the topic on every broker. This cannot be undone."),
      confirmation(),
    ],
    action: "Delete the topic",
    destroys: true,
    submit: (values) => post("topic/delete", { name, ...values }),
    destination: () => address("topics"),
  });
}
