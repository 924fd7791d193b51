// The header that all views of a topic share, and the forms for expanding, emptying or deleting it.

import { address, here } from "../core/address.js";
import { h } from "../core/dom.js";
import { mayChangeTopic } from "../core/live.js";
import { post } from "../core/server.js";
import { button, field, tabs } from "./controls.js";
import { openForm } from "./dialog.js";
import { heading } from "./panels.js";
import { writeRecord } from "./record-form.js";

/** @param {string} name */
export function topicFrame(name) {
  const { view } = here();
  const actions = mayChangeTopic(name) && [
    button("Write a record", () => writeRecord(name)),
    button("Add partitions", () => grow(name)),
    button("Delete", () => remove(name), { class: "risky" }),
  ];
  return [
    heading(name, null, actions),
    tabs(
      ["Records", address("records", { name }), view.startsWith("record")],
      ["Partitions", address("topic", { name }), view === "topic"],
      ["Configs", address("configs", { name }), view === "configs"],
    ),
  ];
}

/** @param {string} name */
function grow(name) {
  openForm({
    title: `Add partitions to ${name}`,
    body: () =>
      field(
        "Total number of partitions",
        h("input", { name: "partitions", type: "number", min: 2, required: true }),
        "This cannot be undone. Keys will map to different partitions, so a consumer may read " +
          "a key's new records before its old ones.",
      ),
    action: "Add partitions",
    submit: (values) => post("topic/grow", { name, ...values }),
  });
}

/** @param {string} name */
function remove(name) {
  openForm({
    title: `Delete ${name}?`,
    body: () => [
      h("p", null, "This deletes all records of the topic on every broker. This cannot be undone."),
      field("Type the topic's name to confirm", h("input", { name: "confirm", required: true })),
    ],
    action: "Delete the topic",
    destroys: true,
    submit: async (values) => {
      await post("topic/delete", { name, ...values });
      location.hash = address("topics");
    },
  });
}
