// The diagram of a guided scene, with its nodes, its partitions and the results of its clients.

import { h } from "../core/dom.js";
import { count } from "../core/format.js";
import { brokerTile } from "./brokers.js";
import { badge, card, facts, table } from "./panels.js";
import { legend, partitionFigure } from "./replicas.js";

/** @typedef {import("../core/dom.js").Child} Child */

/** @type {Record<string, Tone>} */
const TONES = { acknowledged: "good", waiting: "info", refused: "warn" };

/** @param {Picture} picture @param {(node: number) => Child} controls */
export function nodes({ brokers, faults }, controls) {
  const tiles = brokers.map((broker) => {
    const fault = faults[broker.id];
    return brokerTile(broker, fault && h("p.fault", null, fault), controls(broker.id));
  });
  return h("div.tiles", { key: "nodes" }, tiles);
}

/** @param {Picture} picture @param {Child} caption */
export function partitions(picture, caption) {
  const figures = picture.partitions.map((each) =>
    partitionFigure(each, picture.minInSync, picture.readers),
  );
  const all = h("div.partitions", null, figures);
  return figures.length > 0 && card("Logs", [caption, legend(picture.partitions)], all);
}

/** @param {Picture} picture */
export function clients({ letters, load, hasReader }) {
  const sent = table(
    ["Record", "Sent with", "Producer", hasReader ? "Consumer" : "", "#Offset"],
    letters.map(({ name, acks, state, offset, isRead }) => {
      const outcome = badge(TONES[state] ?? "bad", TONES[state] ? state : "acknowledged, but lost");
      const read = isRead ? badge("good", "read") : badge("plain", "not read");
      return [name, name, `acks=${acks}`, outcome, hasReader && read, count(offset)];
    }),
    "",
  );
  return [
    letters.length > 0 && card("Records", null, h("div.letters", null, sent)),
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
      ),
  ];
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
