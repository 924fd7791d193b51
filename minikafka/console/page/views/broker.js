// The view of one broker, with its log directories and its configs.

import { h } from "../core/dom.js";
import { bytes, count } from "../core/format.js";
import { live } from "../core/live.js";
import { asKnown, brokerBadge } from "../parts/brokers.js";
import { configTable } from "../parts/config-table.js";
import { figure } from "../parts/figures.js";
import { badge, card, facts, heading, loaded, table } from "../parts/panels.js";

/** @param {Query} query */
export function brokerView(query) {
  const { id = "" } = query;
  /** @type {import("../core/live.js").Live<BrokerView>} */
  const found = live("broker", { id }, 2000);
  const broker = found.value && asKnown(found.value.broker, Boolean(found.error));
  const rack = broker?.rack && `rack ${broker.rack}`;
  return [
    heading(
      [`Broker ${id}`, broker && brokerBadge(broker)],
      broker && [broker.address, rack, broker.role].filter(Boolean).join(" · "),
    ),
    loaded(found, (value) => details(value, query)),
  ];
}

/** @param {BrokerView} view @param {Query} query */
function details({ broker, directories, configs }, query) {
  const sizes = directories?.map((each) => each.bytes) ?? [null];
  const size = sizes.includes(null) ? null : sizes.reduce((sum, each) => sum + Number(each), 0);
  const summary = facts(
    ["Replicas", count(broker.replicas)],
    ["Leaders", count(broker.leaders)],
    ["Size of the logs", figure(size, bytes)],
  );
  return [
    h("section.card", { key: "summary" }, summary),
    directories && card("Log directories", null, directoryTable(directories)),
    configs && configTable(configs, query),
  ];
}

/** @param {LogDirectory[]} directories */
function directoryTable(directories) {
  return table(
    ["Path", "Status", "#Replicas", "#Size of the logs", "#Free space", "#Disk size"],
    directories.map((each) => [
      each.path,
      each.path,
      directoryStatus(each),
      figure(each.replicas),
      figure(each.bytes, bytes),
      figure(each.freeBytes, bytes),
      figure(each.totalBytes, bytes),
    ]),
    "The broker reported no log directories. This needs the DESCRIBE permission on the cluster.",
  );
}

/** @param {LogDirectory} directory */
function directoryStatus({ error, isFull, isNearlyFull }) {
  if (error) return badge("bad", error);
  if (isFull) return badge("bad", "full");
  return isNearlyFull ? badge("warn", "nearly full") : badge("good", "online");
}
