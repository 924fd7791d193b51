// The list of topics with their sizes and retention, and the form for creating a topic.

import { address, changed } from "../core/address.js";
import { h } from "../core/dom.js";
import { count, plural } from "../core/format.js";
import { live, mayChange } from "../core/live.js";
import { post } from "../core/server.js";
import { button, field, filter, pager } from "../parts/controls.js";
import { openForm } from "../parts/dialog.js";
import { binaryBytes, figure, logSize, readable, unknown } from "../parts/figures.js";
import { badge, heading, loaded, table, topicLink } from "../parts/panels.js";

/** @template T @typedef {import("../core/live.js").Live<T>} Live */

const COLUMNS = {
  name: "Topic",
  status: "Status",
  records: "#Records",
  bytes: "#Size, all replicas",
  partitions: "#Partitions",
  replicas: "#Replicas",
  policy: "Cleanup policy",
  retention: "Retention",
};
const COUNTING =
  "Records are counted by their offsets, so the count includes transaction markers and the " +
  "records that compaction has removed.";

/** @param {Query} query */
export function topicsView(query) {
  const topics = /** @type {Live<TopicList>} */ (live("topics", query));
  const toggle = { href: changed({ internal: query.internal ? null : 1, page: null }) };
  return [
    heading(
      "Topics",
      topics.value && plural(topics.value.total, "topic"),
      filter("Filter by name", query),
      h("a.button", toggle, query.internal ? "Hide internal" : "Show internal"),
      mayChange() && button("New topic", create, { class: "primary" }),
    ),
    loaded(topics, (list) => [
      h("section.card", null, rows(list, query)),
      list.total > 0 && h("p.footnote", null, COUNTING),
      pager(list),
    ]),
  ];
}

/** @param {TopicList} list @param {Query} query */
function rows(list, query) {
  const isPending = (/** @type {string} */ name) => list.pending.includes(name);
  return table(
    COLUMNS,
    list.rows.map((topic) => [
      topic.name,
      topicLink(topic.name),
      condition(topic),
      figure(topic.records, (number) => recordCount(topic, number), isPending("records")),
      figure(topic.bytes, logSize(topic.offline + topic.underReplicated > 0), isPending("bytes")),
      count(topic.partitions),
      topic.replicas,
      topic.policy ?? unknown(isPending("policy")),
      topic.policy === null ? unknown(isPending("policy")) : retention(topic),
    ]),
    query.filter
      ? "No topic matches the filter."
      : "There is no topic that the console's user may see.",
  );
}

/** @param {TopicRow} topic @param {Long | number} number */
function recordCount({ policy }, number) {
  const isUpperBound = policy?.includes("compact") && Number(number) > 0;
  return [isUpperBound && h("span.muted", null, "at most "), count(number)];
}

/** @param {TopicRow} topic */
function retention({ policy, retentionMs, retentionBytes }) {
  if (!policy?.includes("delete")) return policy ? "latest per key" : "unlimited";
  const limits = [
    Number(retentionMs) >= 0 && (readable("retention.ms", retentionMs) ?? `${retentionMs} ms`),
    Number(retentionBytes) >= 0 && `${binaryBytes(Number(retentionBytes))} per partition`,
  ];
  return limits.filter((each) => each && each !== "unlimited").join(", or ") || "unlimited";
}

/** @param {TopicRow} topic */
function condition({ offline, stalled, underReplicated }) {
  if (offline) return badge("bad", `${count(offline)} without a leader`);
  if (stalled) return badge("bad", `${count(stalled)} unable to commit`);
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
    submit: (values) => post("topic/create", values),
    summary: ({ name }) => `Create ${name}`,
    destination: (_, { name }) => address("topic", { name }),
  });
}
