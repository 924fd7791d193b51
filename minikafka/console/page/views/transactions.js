// The view of open transactions and of the partitions whose last stable offset they hold back.

import { address } from "../core/address.js";
import { h } from "../core/dom.js";
import { count, duration } from "../core/format.js";
import { live } from "../core/live.js";
import { pager } from "../parts/controls.js";
import { noneOrUnknown, tally } from "../parts/outage.js";
import { badge, card, heading, loaded, table, topicLink } from "../parts/panels.js";
import { sortedAs } from "../parts/sorting.js";

const MEANING = "A consumer with read_committed cannot read past the last stable offset.";

/** @param {Query} query */
export function transactionsView({ page, openPage }) {
  /** @type {import("../core/live.js").Live<Transactions>} */
  const transactions = live("transactions", { page, openPage });
  return [
    heading("Transactions", MEANING),
    loaded(transactions, (value) => [
      card(
        "Blocked partitions",
        tally({ ...value, total: blockedCount(value) }, "partition"),
        holds(value),
      ),
      pager(value.holdPaging),
      card("Open transactions", tally(value, "transaction"), open(value)),
      pager(value.openPaging, "openPage"),
    ]),
  ];
}

/** @param {Transactions} transactions */
function blockedCount({ holdPaging, missing }) {
  return holdPaging.total || (missing.length ? null : 0);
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
