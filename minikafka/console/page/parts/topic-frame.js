// The head that a topic's views share, and the changes to a topic as a whole.

import { address, here } from "../core/address.js";
import { h } from "../core/dom.js";
import { mayChange } from "../core/live.js";
import { post } from "../core/server.js";
import { button, field, tabs } from "./controls.js";
import { openForm } from "./dialog.js";
import { heading } from "./panels.js";
import { writeRecord } from "./record-form.js";

/** @param {string} name */
export function topicFrame(name) {
  const { view } = here();
  const actions = mayChange() && [
    button("Write a record", () => writeRecord(name)),
    button("Add partitions", () => grow(name)),
    button("Delete", () => remove(name), { class: "risky" }),
  ];
  return [
    heading(name, null, actions),
    tabs(
      ["Partitions", address("topic", { name }), view === "topic"],
      ["Records", address("records", { name }), view.startsWith("record")],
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
        "Partitions in all",
        h("input", { name: "partitions", type: "number", min: 2, required: true }),
        "This cannot be undone. Keys will go to other partitions than before, so the new records " +
          "of a key may be read before its old ones.",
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
      h("p", null, "All of its records are deleted, on every broker. This cannot be undone."),
      field("Type its name to confirm", h("input", { name: "confirm", required: true })),
    ],
    action: "Delete the topic",
    destroys: true,
    submit: async (values) => {
      await post("topic/delete", { name, ...values });
      location.hash = address("topics");
    },
  });
}
