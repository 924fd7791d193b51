// Draws a partition's replicas on a shared offset axis, with the high watermark and other offsets.

import { h } from "../core/dom.js";
import { bytes, count } from "../core/format.js";
import { icon } from "./icons.js";
import { badge } from "./panels.js";

const MIN_CELLS = 16n;
const MAX_CELLS = 64n;
const MAX_READERS = 4;

/**
 * Choose the offset range in which the replicas differ. The range advances in jumps, so that the
 * logs visibly grow between jumps.
 * @param {Partition} partition
 */
function axis({ replicas, highWatermark, lastStable }) {
  const marks = [highWatermark, lastStable, ...replicas.map((each) => each.logEnd)]
    .flatMap((each) => (each === null ? [] : [BigInt(each)]))
    .sort((a, b) => Number(a - b));
  const [least = 0n, most = 0n] = [marks[0], marks.at(-1)];
  let span = most < MIN_CELLS ? MIN_CELLS : MAX_CELLS;
  while ((most - least) * 2n > span && most >= span) span *= 4n;
  const jump = span / 2n;
  const from = most < span ? 0n : (most / jump - 1n) * jump;
  /** @param {Long | null} offset */
  const at = (offset) => {
    const share = Number(((BigInt(offset ?? 0) - from) * 10_000n) / span) / 100;
    return `${Math.min(100, Math.max(0, share))}%`;
  };
  return { from, at, cells: span <= MAX_CELLS ? span : 1n };
}

/** @param {Partition} partition @param {number | null} minInSync */
function condition({ leader, replicas }, minInSync) {
  const inSync = replicas.filter((each) => each.inSync).length;
  const text = `${inSync} of ${replicas.length} in sync`;
  if (leader < 0) return badge("bad", "no leader");
  if (inSync < Math.min(minInSync ?? 0, replicas.length))
    return badge("bad", `${text}: below min ISR`);
  return badge(inSync < replicas.length ? "warn" : "good", text);
}

/** @param {Partition} partition @param {Replica} replica @param {ReturnType<typeof axis>} scale */
function lane({ leader, highWatermark }, { broker, inSync, logEnd }, { at }) {
  const role = broker === leader ? "leader" : inSync ? "in sync" : "out of sync";
  const sign = icon(broker === leader ? "leader" : inSync ? "good" : "warn");
  const ends = { "--end": at(logEnd), "--committed": at(highWatermark) };
  return h(
    "div.lane",
    { key: broker, class: role.replaceAll(" ", "-") },
    h("span.who", null, sign, h("b", null, `Broker ${broker}`), h("small", null, role)),
    h(
      "div.track",
      { ...ends, class: logEnd === null && "unknown" },
      h("i.written"),
      h("i.committed"),
    ),
    h("span.number", null, logEnd === null ? h("small", null, "unknown") : count(logEnd)),
  );
}

/**
 * Return a labelled offset marker for display below the replicas.
 * @param {string} kind @param {string} at
 * @param {string} name @param {Long} offset @param {string} [more]
 */
function mark(kind, at, name, offset, more) {
  const side = Number.parseFloat(at) > 50 && "before";
  const label = h("span", null, h("span.name", null, name), h("b", null, count(offset)), more);
  return h(`div.mark.${kind}`, { key: `${kind} ${name}`, "--at": at, class: side }, label);
}

/** @param {Partition} partition @param {number | null} minInSync @param {Reader[]} [readers] */
export function partitionFigure(partition, minInSync, readers = []) {
  const { number, epoch, replicas, logStart, highWatermark, lastStable, leader } = partition;
  const scale = axis(partition);
  const size = replicas.find((each) => each.broker === leader)?.bytes;
  const positions = readers.flatMap(({ group, offsets }) => {
    const offset = offsets[number];
    if (offset === undefined) return [];
    const lag = BigInt(highWatermark ?? offset) - BigInt(offset);
    return [mark("reader", scale.at(offset), group, offset, lag > 0 ? `lag ${count(lag)}` : "")];
  });
  const details = [
    `leader epoch ${epoch}`,
    logStart !== null && logStart !== "0" && `starts at ${count(logStart)}`,
    size && bytes(size),
  ];
  const isHeld = lastStable !== null && lastStable !== highWatermark;
  return h(
    "article.partition",
    { key: number, "--cells": scale.cells },
    h(
      "header",
      null,
      h("h3", null, `Partition ${number}`),
      condition(partition, minInSync),
      h("span.muted", null, details.filter(Boolean).join(" · ")),
      h("small.muted.end", null, "log end"),
    ),
    h(
      "div.lanes",
      { key: scale.from },
      replicas.map((replica) => lane(partition, replica, scale)),
      highWatermark && h("i.rule", { "--at": scale.at(highWatermark) }),
    ),
    h(
      "div.marks",
      { key: `marks ${scale.from}` },
      highWatermark && mark("high", scale.at(highWatermark), "high watermark", highWatermark),
      isHeld && mark("stable", scale.at(lastStable), "last stable offset", lastStable),
      positions.slice(0, MAX_READERS),
    ),
  );
}

export function legend() {
  return [
    h("span.key", null, h("i.committed"), "committed"),
    h("span.key", null, h("i.written"), "not committed"),
  ];
}
