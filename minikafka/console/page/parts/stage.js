// The diagram of a guided scene, with its nodes, its partitions and the results of its clients.

import { h } from "../core/dom.js";
import { count, partOf } from "../core/format.js";
import { asKnown, brokerTile } from "./brokers.js";
import { icon } from "./icons.js";
import { badge, card, facts, table } from "./panels.js";
import { legend, partitionFigure, roleOf } from "./replicas.js";

/** @typedef {import("../core/dom.js").Child} Child */

/** @type {Record<string, Tone>} */
const TONES = { acknowledged: "good", waiting: "info", refused: "warn" };

/** @param {Picture} picture @param {(node: number) => Child} controls */
export function nodes({ brokers, faults, quorumEpoch, showsRacks, isOutdated }, controls) {
  const tiles = brokers.map((last) => {
    const broker = asKnown(last, isOutdated);
    const fault = faults[broker.id];
    return brokerTile(
      broker,
      broker.role === "active controller" && h("p.epoch", null, `quorum epoch ${quorumEpoch}`),
      showsRacks && h("p", null, `rack ${broker.rack}`),
      fault && h("p.fault", null, fault),
      controls(broker.id),
    );
  });
  return h("div.tiles", { key: "nodes" }, tiles);
}

/** @param {Picture} picture @param {Child} age whether the picture is live */
export function partitions(picture, age) {
  const [shown, total] = [picture.partitions.length, picture.partitionCount];
  const caption = [age, shown < total && badge("plain", partOf(shown, total, "partition"))];
  if (picture.showsRacks) return placement(picture, caption);
  const figures = picture.partitions.map((each) =>
    partitionFigure(
      { ...each, isOutdated: picture.isOutdated },
      picture.minInSync,
      picture.readers,
    ),
  );
  const all = h("div.partitions", null, figures);
  return figures.length > 0 && card("Logs", [caption, legend(picture.partitions)], all);
}

/** @param {Partition} partition @param {Replica} replica */
function replicaBadge(partition, replica) {
  const [role, sign] = roleOf(partition, replica);
  const title = `Broker ${replica.broker}, ${role}`;
  const props = { class: sign === "leader" ? "info" : sign, title, "aria-label": title };
  return h("span.badge", { role: "img", ...props }, icon(sign), replica.broker);
}

/**
 * Show the rack of each replica, with one table per topic.
 * @param {Picture} picture @param {Child} caption
 */
function placement({ brokers, partitions: all, isOutdated }, caption) {
  const rackOf = new Map(brokers.map(({ id, rack }) => [id, rack]));
  const racks = [...new Set(rackOf.values())];
  const row = (/** @type {ScenePartition} */ each) => {
    const { number, replicas, probe } = each;
    const cells = racks.map((rack) =>
      replicas
        .filter(({ broker }) => rackOf.get(broker) === rack)
        .map((r) => replicaBadge({ ...each, isOutdated }, r)),
    );
    const write =
      probe === "refused" ? badge("bad", "failed") : probe && badge(TONES[probe] ?? "plain", probe);
    return h(
      "tr",
      { key: number },
      [number, ...cells].map((cell) => h("td", null, cell)),
      hasWrites && h("td", null, write),
    );
  };
  const hasWrites = all.some((each) => each.probe);
  const titles = ["Partition", ...racks.map((rack) => `Rack ${rack}`), hasWrites && "Write"];
  const topics = [...new Set(all.map((each) => each.topic))].map((topic) =>
    h(
      "table",
      { key: topic },
      h("caption", null, `Topic ${topic}`),
      h(
        "thead",
        null,
        h(
          "tr",
          null,
          titles.map((title) => title && h("th", null, title)),
        ),
      ),
      h("tbody", null, all.filter((each) => each.topic === topic).map(row)),
    ),
  );
  const keys = Object.entries({ leader: "leader", good: "in sync", bad: "down" }).map(
    ([sign, text]) => h("span.sign", null, icon(sign), text),
  );
  return (
    all.length > 0 && card("Replicas", [caption, keys], h("div.placement.scrolls", null, topics))
  );
}

/** @param {Picture} picture */
export function records({ letters, hasReader }) {
  const sent = table(
    ["Record", "Sent with", "Producer", ...(hasReader ? ["Consumer"] : []), "#Offset"],
    letters.map(({ name, acks, state, offset, isRead }) => {
      const outcome = badge(TONES[state] ?? "bad", TONES[state] ? state : "acknowledged, but lost");
      const read = isRead ? badge("good", "read") : badge("plain", "not read");
      return [name, name, `acks=${acks}`, outcome, ...(hasReader ? [read] : []), count(offset)];
    }),
    "",
  );
  return letters.length > 0 && card("Records", null, h("div.letters", null, sent));
}

/** Return the numbers of a batch's records. @param {SentBatch} batch @param {number} first */
function numbers({ records: { length } }, first) {
  return length > 1 ? `${first}–${first + length - 1}` : `${first}`;
}

/** @param {SentBatch} batch */
function response(batch) {
  if (batch.outcome === "failed") return badge("bad", "temporary error");
  if (batch.outcome === "out of order") return badge("warn", "out of order");
  const offsets = numbers(batch, Number(batch.offset));
  if (batch.outcome === "recognized") return badge("info", `already stored at ${offsets}`);
  return badge("good", `stored at ${offsets}`);
}

/** Show each batch that the leader has received, with its response. @param {Picture} picture */
export function batches({ batches: all }) {
  const line = (/** @type {string} */ tag, /** @type {Child[]} */ ...contents) => {
    const cells = contents.map((each) => h(tag, null, each));
    return h("tr", null, cells);
  };
  const rows = all.map((batch) => {
    const names = batch.records.map((name) => h("b", null, name));
    return line(
      "td",
      [h("span.together", null, names), batch.isRetry && h("small.muted", null, "retry")],
      batch.producerId,
      batch.sequence !== null && numbers(batch, batch.sequence),
      [response(batch), batch.isResponseLost && badge("bad", "response lost")],
    );
  });
  const titles = line("th", "Batch", "Producer id", "Sequence", "Leader's response");
  const whole = h("table", null, h("thead", null, titles), h("tbody", null, rows));
  const content = h("div.sent.scrolls", null, whole);
  return all[0] && card(`Sent to partition ${all[0].partition}`, "oldest first", content);
}

/** @param {Picture} picture */
export function workload({ load }) {
  return (
    load &&
    card(
      "Workload",
      "records written with acks=all",
      facts(
        ["Acknowledged", count(load.acknowledged)],
        ["Waiting", count(load.waiting)],
        ["Failed", count(load.failed)],
        ["Read", count(load.read)],
      ),
    )
  );
}

/** @param {Handover} handover @param {Handover["partitions"][number]} partition */
function outcome({ leaver }, { before, after, wasStopped }) {
  if (before === leaver) return badge("plain", `${before} → ${after}`);
  if (before !== after) return badge("bad", `${before} → ${after}`);
  return wasStopped ? badge("warn", `${before} paused`) : badge("good", `${before} kept reading`);
}

/** @param {Picture} picture */
export function handovers({ handovers: all }) {
  const [first] = all;
  if (!first) return null;
  const titles = ["Assignor", ...first.partitions.map((_, number) => `Partition ${number}`)];
  const rows = table(
    titles,
    all.map((each) => [
      each.assignor,
      each.assignor,
      ...each.partitions.map((p) => outcome(each, p)),
    ]),
    "",
  );
  const occasion = `when member ${first.leaver} leaves`;
  return card("Partition owners", occasion, h("div.handovers", null, rows));
}
