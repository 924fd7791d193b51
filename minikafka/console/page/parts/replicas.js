// Draws a partition's replicas on a shared offset axis, with the high watermark and other offsets.

import { h } from "../core/dom.js";
import { bytes, count } from "../core/format.js";
import { icon } from "./icons.js";
import { badge } from "./panels.js";

const LABELLED_CELLS = 8n;
const MIN_CELLS = 16n;
const MAX_CELLS = 64n;
const MAX_READERS = 4;

/**
 * Choose the offset range in which the replicas differ. The range advances in jumps, so that the
 * logs visibly grow between jumps.
 * @param {Partition} partition
 */
function axis({ replicas, highWatermark, lastStable, records }) {
  const marks = [highWatermark, lastStable, ...replicas.map((each) => each.logEnd)]
    .flatMap((each) => (each === null ? [] : [BigInt(each)]))
    .sort((a, b) => Number(a - b));
  const [least = 0n, most = 0n] = [marks[0], marks.at(-1)];
  const isLabelled = records !== undefined && most <= LABELLED_CELLS;
  let span = isLabelled ? LABELLED_CELLS : most < MIN_CELLS ? MIN_CELLS : MAX_CELLS;
  while (!isLabelled && (most - least) * 2n > span && most >= span) span *= 4n;
  const jump = span / 2n;
  const from = isLabelled || most < span ? 0n : (most / jump - 1n) * jump;
  /** @param {Long | null} offset */
  const at = (offset) => {
    const share = Number(((BigInt(offset ?? 0) - from) * 10_000n) / span) / 100;
    return `${Math.min(100, Math.max(0, share))}%`;
  };
  return { from, at, cells: span <= MAX_CELLS ? span : 1n, isLabelled };
}

/** @param {Partition} partition @param {number | null} minInSync */
function condition({ leader, replicas, replicationFactor, isOutdated }, minInSync) {
  if (isOutdated) return badge("plain", "state unknown");
  const inSync = replicas.filter((each) => each.inSync && !each.isDown).length;
  const text = `${inSync} of ${replicas.length} in sync`;
  if (leader < 0) return badge("bad", "no leader");
  if (inSync < Math.min(minInSync ?? 0, replicationFactor))
    return badge("bad", `${text}: below min ISR`);
  return badge(inSync < replicationFactor ? "warn" : "good", text);
}

/**
 * Return the offset before which a replica's records are known to be committed. A replica that has
 * missed an election may have other records than the leader, so only its own word counts.
 * @param {Partition} partition @param {Replica} replica
 */
function committedEnd({ epoch, highWatermark }, { cutOff }) {
  return cutOff && cutOff.epoch !== epoch ? cutOff.highWatermark : highWatermark;
}

/**
 * Return the labels of the records in one replica. A replica that is longer than the leader's has
 * other records, which it is about to truncate, so it gets no labels unless it brings its own.
 * @param {Partition} partition @param {Replica} replica @param {ReturnType<typeof axis>} scale
 */
function labels(partition, replica, { at }) {
  const { leader, replicas, records = [] } = partition;
  const [end, highWatermark] = [Number(replica.logEnd), committedEnd(partition, replica)];
  const isLonger = end > Number(replicas.find((each) => each.broker === leader)?.logEnd ?? end);
  return (replica.cutOff?.records ?? (isLonger ? [] : records))
    .filter(({ offset }) => Number(offset) < end)
    .map(({ offset, label, isRemoved }) => {
      const title = `offset ${offset}${isRemoved ? ", removed" : ""}`;
      const kind = isRemoved ? "removed" : Number(offset) < Number(highWatermark) && "solid";
      const props = { key: offset, "--at": at(offset), class: kind, title };
      return h("span.cell", props, h(isRemoved ? "s" : "b", null, label));
    });
}

/** @param {Partition} partition @param {Replica} replica @returns {[role: string, icon: string]} */
export function roleOf({ leader, isOutdated }, { broker, inSync, isDown, cutOff }) {
  if (isOutdated) return ["state unknown", "plain"];
  if (cutOff) return cutOff.isLeader ? ["old leader", "leader"] : ["cut off", "warn"];
  if (isDown) return ["down", "bad"];
  if (broker === leader) return ["leader", "leader"];
  return inSync ? ["in sync", "good"] : ["out of sync", "warn"];
}

/**
 * Tell two leaders of one partition apart.
 * @param {Partition} partition @param {Replica} replica
 */
function claim({ leader, epoch, replicas }, { broker, cutOff }) {
  if (cutOff?.isLeader) {
    const mark = count(cutOff.highWatermark);
    return `broker ${broker} still leads in epoch ${cutOff.epoch}, high watermark ${mark}`;
  }
  const hasRival = replicas.some((each) => each.cutOff?.isLeader);
  return hasRival && broker === leader && `broker ${broker} leads in epoch ${epoch}`;
}

/** @param {Partition} partition @param {Replica} replica @param {ReturnType<typeof axis>} scale */
function lane(partition, replica, scale) {
  const [highWatermark, note] = [committedEnd(partition, replica), claim(partition, replica)];
  const { broker, logEnd } = replica;
  const [role, sign] = roleOf(partition, replica);
  const ends = { "--end": scale.at(logEnd), "--committed": scale.at(highWatermark) };
  // Only the leader knows the high watermark. Without it, a record may or may not be committed.
  const fill = highWatermark === null ? h("i.undetermined") : [h("i.written"), h("i.committed")];
  return h(
    "div.lane",
    { key: broker, class: role.replaceAll(" ", "-") },
    h("span.who", null, icon(sign), h("b", null, `Broker ${broker}`), h("small", null, role)),
    h(
      "div.track",
      { ...ends, class: logEnd === null && "unknown" },
      fill,
      scale.isLabelled && labels(partition, replica, scale),
    ),
    h("span.number", null, logEnd === null ? h("small", null, "unknown") : count(logEnd)),
    note && h("small.claim", null, note),
    role === "old leader" && highWatermark && h("i.rule", { "--at": scale.at(highWatermark) }),
  );
}

/** Return the offset of each cell, for display above labelled logs. */
function ruler() {
  const offsets = Array.from({ length: Number(LABELLED_CELLS) }, (_, n) => h("span", null, n));
  return h("div.ruler", { key: "ruler", "aria-hidden": "true" }, offsets);
}

/**
 * Return a labelled offset marker for display below the replicas.
 * @param {string} kind @param {string} at
 * @param {string} name @param {Long | null} offset @param {string} [more]
 */
function mark(kind, at, name, offset, more) {
  const side = Number.parseFloat(at) > 50 && "before";
  const label = h(
    "span",
    null,
    h("span.name", null, name),
    h("b", null, offset ? count(offset) : "unknown"),
    more,
  );
  return h(`div.mark.${kind}`, { key: `${kind} ${name}`, "--at": at, class: side }, label);
}

/** Return the highest log end offset among the replicas. @param {Partition} partition */
export function highestEnd({ replicas }) {
  return Math.max(0, ...replicas.map((each) => Number(each.logEnd)));
}

/**
 * Each partition has its own axis, so a separate bar compares it with the other partitions.
 * @param {Partition} partition @param {number | null} minInSync @param {Reader[]} [readers]
 * @param {number} [longest] the highest log end offset of the partitions to compare with
 */
export function partitionFigure(partition, minInSync, readers = [], longest = 0) {
  const { number, epoch, replicas, logStart, highWatermark, lastStable, leader } = partition;
  const scale = axis(partition);
  const size = replicas.find((each) => each.broker === leader)?.bytes;
  const positions = readers.flatMap(({ group, offsets }) => {
    const offset = offsets[number];
    if (offset === undefined) return [];
    // Records before the log start can no longer be read, so they are not lag.
    const next = BigInt(offset) > BigInt(logStart ?? 0) ? offset : (logStart ?? 0);
    const behind = highWatermark === null ? null : BigInt(highWatermark) - BigInt(next);
    const lag = behind === null ? "lag unknown" : `lag ${count(behind > 0n ? behind : 0n)}`;
    return [mark("reader", scale.at(offset), group, offset, lag)];
  });
  const details = [
    `leader epoch ${epoch}`,
    logStart !== null && logStart !== "0" && `starts at ${count(logStart)}`,
    size && bytes(size),
    positions.length > MAX_READERS && `only ${MAX_READERS} groups are marked`,
    scale.from > 0n && `zoomed in from offset ${count(scale.from)}`,
  ];
  const comparison = longest > 0 && {
    "--share": `${(highestEnd(partition) / longest) * 100}%`,
    title: "The log end, relative to the highest one on this page",
  };
  const isHeld = lastStable !== null && lastStable !== highWatermark;
  return h(
    "article.partition",
    { key: number, "--cells": scale.cells, class: scale.isLabelled && "labelled" },
    h(
      "header",
      null,
      h("h3", null, `Partition ${number}`, partition.caption && `: ${partition.caption}`),
      condition(partition, minInSync),
      h("span.muted", null, details.filter(Boolean).join(" · ")),
      h("small.muted.end", null, "log end"),
      comparison && h("div.meter", comparison),
    ),
    scale.isLabelled && ruler(),
    h(
      "div.lanes",
      { key: scale.from },
      replicas.map((replica) => lane(partition, replica, scale)),
      highWatermark && h("i.rule", { "--at": scale.at(highWatermark) }),
    ),
    h(
      "div.marks",
      { key: `marks ${scale.from}` },
      mark(
        highWatermark ? "high" : "unplaced",
        scale.at(highWatermark),
        "high watermark",
        highWatermark,
      ),
      isHeld && mark("stable", scale.at(lastStable), "last stable offset", lastStable),
      positions.slice(0, MAX_READERS),
    ),
  );
}

/** @param {Partition[]} partitions */
export function legend(partitions) {
  const isUndetermined = partitions.some((each) =>
    each.replicas.some((replica) => committedEnd(each, replica) === null),
  );
  return [
    h("span.key", null, h("i.committed"), "committed"),
    h("span.key", null, h("i.written"), "not committed"),
    isUndetermined && h("span.key", null, h("i.undetermined"), "unknown whether committed"),
  ];
}
