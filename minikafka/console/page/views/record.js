// The view of a single record. Its URL can be shared.

import { h } from "../core/dom.js";
import { bytes, count, moment } from "../core/format.js";
import { live, mayChange } from "../core/live.js";
import { download } from "../core/server.js";
import { button } from "../parts/controls.js";
import { attempt } from "../parts/dialog.js";
import { card, facts, loaded, table } from "../parts/panels.js";
import { content, formatFields, kindBadge } from "../parts/record-content.js";
import { resendRecord } from "../parts/record-form.js";
import { topicFrame } from "../parts/topic-frame.js";

/** @param {Query} query */
export function recordView(query) {
  /** @type {import("../core/live.js").Live<LogRecord>} */
  const record = live("record", query, Infinity);
  return [topicFrame(query.name ?? ""), loaded(record, (value) => details(value, query))];
}

/** @param {LogRecord} record @param {Query} query */
function details(record, query) {
  const { name = "" } = query;
  const { partition, offset } = record;
  /** @param {"key" | "value"} part @param {string} title */
  const panel = (part, title) => {
    const shown = record[part];
    const file = `${name}-${partition}-${offset}.${part}`;
    const save = () => attempt(download("record/part", { name, partition, offset, part }, file));
    const aside = shown && [
      `${shown.as} · ${bytes(shown.bytes)}`,
      button("Download", save, { class: "quiet" }),
    ];
    return card(title, aside, h("div.whole", null, content(shown)));
  };
  const headers = table(
    ["Name", "Value"],
    record.headers.map(([key, value], index) => [index, key, content(value)]),
    "The record has no headers.",
  );
  const maySend = mayChange() && record.kind !== "marker";
  const isCut = record.headerCount > record.headers.length;
  return [
    card(
      `Partition ${partition}, offset ${count(offset)}`,
      [kindBadge(record), maySend && button("Resend", () => resendRecord(name, record))],
      facts(
        ["Time", moment(record.timestamp)],
        ["Leader epoch", record.epoch],
        ["Producer id", record.producer ?? "none"],
      ),
    ),
    h(
      "div.toolbar",
      { key: "formats" },
      formatFields(
        query,
        ["keyAs", "Key as"],
        ["valueAs", "Value as"],
        ["headersAs", "Headers as"],
      ),
    ),
    record.kind !== "marker" && panel("key", "Key"),
    panel("value", "Value"),
    card("Headers", isCut && `${record.headers.length} of ${count(record.headerCount)}`, headers),
  ];
}
