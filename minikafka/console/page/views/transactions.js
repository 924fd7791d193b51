// The view of open transactions and of the partitions whose last stable offset they hold back.

import { address } from "../core/address.js";
import { h } from "../core/dom.js";
import { count, duration } from "../core/format.js";
import { live } from "../core/live.js";
import { noneOrUnknown, tally } from "../parts/outage.js";
import { badge, card, heading, loaded, table, topicLink } from "../parts/panels.js";
import { sortedAs } from "../parts/sorting.js";

const MEANING = "A consumer with read_committed cannot read past the last stable offset.";

export function transactionsView() {
  /** @type {import("../core/live.js").Live<Transactions>} */
  const transactions = live("transactions");
  return [
    heading("Transactions", MEANING),
    loaded(transactions, (value) => [
      card("Blocked partitions", null, holds(value)),
      card("Open transactions", tally(value, "transaction"), open(value)),
    ]),
  ];
}

/** @param {Transactions} transactions */
function holds(transactions) {
  return table(
    ["Partition", "Blocked by", "#Last stable offset", "#High watermark", "#Blocked offsets"],
    transactions.holds.map(({ topic, partition, lastStable, highWatermark, ...by }) => {
      const href = address("record", { name: topic, partition, offset: lastStable });
      const unlisted = by.producer && badge("warn", `producer ${by.producer}, not listed as open`);
      return [
        `${topic}-${partition}`,
        topicLink(topic, `${topic}-${partition}`),
        by.transaction ?? unlisted,
        h("a", { href }, count(lastStable)),
        count(highWatermark),
        count(BigInt(highWatermark) - BigInt(lastStable)),
      ];
    }),
    noneOrUnknown(transactions, "No partition is blocked."),
  );
}

/** @param {Transactions} transactions */
function open(transactions) {
  const { open: all, now } = transactions;
  return table(
    ["Transactional id", "State", "Partitions", "#Producer id", "#Epoch", "#Open for", "#Timeout"],
    all.map((each) => [
      each.id,
      each.id,
      badge("info", each.state),
      each.partitions,
      each.producer,
      each.epoch,
      sortedAs(now - each.started, duration(now - each.started)),
      sortedAs(each.timeoutMs, duration(each.timeoutMs)),
    ]),
    noneOrUnknown(transactions, "No transaction is open."),
  );
}
