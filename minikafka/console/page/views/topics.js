// The list of topics with their sizes and retention, and the form for creating a topic.

import { address, changed } from "../core/address.js";
import { h } from "../core/dom.js";
import { bytes, count, plural } from "../core/format.js";
import { live, mayChange } from "../core/live.js";
import { post } from "../core/server.js";
import { button, field, filter, pager } from "../parts/controls.js";
import { openForm } from "../parts/dialog.js";
import { badge, heading, loaded, table, topicLink } from "../parts/panels.js";

/** @template T @typedef {import("../core/live.js").Live<T>} Live */

/** @param {Query} query */
export function topicsView(query) {
  const topics = /** @type {Live<Paged<TopicRow>>} */ (live("topics", query, 2000));
  const toggle = { href: changed({ internal: query.internal ? null : 1, page: null }) };
  return [
    heading(
      "Topics",
      topics.value && plural(topics.value.total, "topic"),
      filter("Filter by name", query),
      h("a.button", toggle, query.internal ? "Hide internal" : "Show internal"),
      mayChange() && button("New topic", create, { class: "primary" }),
    ),
    loaded(topics, (list) => [h("section.card", null, rows(list, query)), pager(list)]),
  ];
}

/** @param {Paged<TopicRow>} list @param {Query} query */
function rows(list, query) {
  const sizes = new Map(/** @type {Live<ByName>} */ (live("topics/sizes", query, 3000)).value);
  return table(
    ["Topic", "Status", "#Partitions", "#Replicas", "#Size, all replicas"],
    list.rows.map((topic) => [
      topic.name,
      topicLink(topic.name),
      condition(topic),
      count(topic.partitions),
      topic.replicas,
      bytes(sizes.get(topic.name)),
    ]),
    query.filter ? "No topic matches the filter." : "This cluster has no topics yet.",
  );
}

/** @param {TopicRow} topic */
function condition({ offline, underReplicated }) {
  if (offline) return badge("bad", `${count(offline)} without a leader`);
  if (underReplicated) return badge("warn", `${count(underReplicated)} under-replicated`);
  return badge("good", "in sync");
}

function create() {
  const number = { type: "number", min: 1, placeholder: "the broker's default" };
  openForm({
    title: "New topic",
    body: () => [
      field("Name", h("input", { name: "name", required: true })),
      field("Partitions", h("input", { name: "partitions", ...number })),
      field("Replication factor", h("input", { name: "replicas", ...number })),
      field("Configs", h("textarea", { name: "configs", rows: 2 }), "One name=value per line"),
    ],
    action: "Create",
    submit: async (values) => {
      await post("topic/create", values);
      location.hash = address("topic", { name: values.name });
    },
  });
}
