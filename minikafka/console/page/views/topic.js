// The live view of a topic's partitions and of the groups that consume the topic.

import { h } from "../core/dom.js";
import { count, short } from "../core/format.js";
import { live } from "../core/live.js";
import { chart } from "../parts/chart.js";
import { pager } from "../parts/controls.js";
import { figure, logSize } from "../parts/figures.js";
import { noneOrUnknown, tally } from "../parts/outage.js";
import { card, empty, facts, groupLink, loaded } from "../parts/panels.js";
import { highestEnd, legend, partitionFigure } from "../parts/replicas.js";
import { timeline } from "../parts/timeline.js";
import { topicFrame } from "../parts/topic-frame.js";

/** @template T @typedef {import("../core/live.js").Live<T>} Live */

/** @param {Query} query */
export function topicView({ name = "", page }) {
  const topic = /** @type {Live<TopicView>} */ (live("topic", { name, page }, 700));
  return [
    topicFrame(name),
    loaded(topic, (value) => partitions(name, value, Boolean(topic.error))),
  ];
}

/** @param {string} name @param {TopicView} topic @param {boolean} isOutdated */
function partitions(name, topic, isOutdated) {
  const { readers } = topic;
  const sizes = /** @type {Live<ByName>} */ (live("topics/sizes", { name }, 3000)).value;
  const longest = topic.rows.length > 1 ? Math.max(...topic.rows.map(highestEnd)) : 0;
  const figures = topic.rows.map((each) =>
    partitionFigure({ ...each, isOutdated }, topic.minInSync, readers?.groups, longest),
  );
  const isAnyDown = topic.rows.some(({ replicas }) => replicas.some((each) => each.isDown));
  const summary = facts(
    ["Partitions", count(topic.total)],
    ["Replicas", count(topic.rows[0]?.replicationFactor)],
    ["min.insync.replicas", figure(topic.minInSync)],
    ["Size, all replicas", figure(sizes?.[0]?.[1] ?? null, logSize(isAnyDown), sizes === null)],
  );
  const written = topic.pages > 1 ? "Records written to these partitions" : "Records written";
  const changes = timeline(topic.timeline, "No leader or ISR has changed yet.");
  return h(
    "div.columns.uneven",
    { key: "topic" },
    h(
      "div.stack",
      null,
      card("Replicas", legend(topic.rows), h("div.partitions", null, figures)),
      pager(topic),
    ),
    h(
      "div.stack",
      null,
      h("section.card", null, summary),
      chart(written, topic.records, (value) => `${short(value)}/s`),
      card(
        "Groups",
        readers && tally(readers, "group"),
        loaded({ value: readers, error: null }, groups),
      ),
      card("Timeline", null, changes),
    ),
  );
}

/** @param {Readers} readers */
function groups(readers) {
  const none = "No group has committed offsets for this topic.";
  if (!readers.total) return empty(noneOrUnknown(readers, none));
  const more = readers.total - readers.groups.length;
  const links = readers.groups.map(({ group }) => h("li", { key: group }, groupLink(group)));
  return h("ul.names", null, links, more > 0 && h("li.muted", null, `and ${count(more)} more`));
}
