// The view of a single record. Its URL can be shared.

import { h } from "../core/dom.js";
import { count } from "../core/format.js";
import { card, loaded } from "../parts/panels.js";
import { formatFields, kindBadge } from "../parts/record-content.js";
import { recordDetails, wholeRecord } from "../parts/record-details.js";
import { topicFrame } from "../parts/topic-frame.js";

/** @param {Query} query */
export function recordView(query) {
  const { name = "", partition = "", offset = "" } = query;
  const formats = formatFields(
    query,
    ["keyAs", "Key as"],
    ["valueAs", "Value as"],
    ["headersAs", "Headers as"],
  );
  /** @param {LogRecord} record */
  const show = (record) =>
    card(
      `Partition ${record.partition}, offset ${count(record.offset)}`,
      kindBadge(record),
      recordDetails(record, query),
    );
  return [
    topicFrame(name),
    h("div.toolbar", { key: "formats" }, formats),
    loaded(wholeRecord(query, { partition, offset }), show),
  ];
}
