// The record browser, which reads a topic from either end, an offset or a time. It can also search
// the records and follow new ones.

import { address, changed, encode } from "../core/address.js";
import { h } from "../core/dom.js";
import { count, fromField, moment, plural, toField, ZONE } from "../core/format.js";
import { repeated } from "../core/live.js";
import { download, get } from "../core/server.js";
import { button, entered, field, select } from "../parts/controls.js";
import { attempt } from "../parts/dialog.js";
import { card, loaded, notice, table } from "../parts/panels.js";
import { content, formatFields, kindBadge } from "../parts/record-content.js";
import { topicFrame } from "../parts/topic-frame.js";

const ORDERS = { "": "Newest first", oldest: "Oldest first", follow: "Follow new records" };
const MAX_FOLLOWED = 200;
const SEARCH_REQUESTS = 10;

/** @typedef {RecordPage & { skipped?: bigint }} Records */

/** @param {Query} query */
export function recordsView(query) {
  const key = `records${encode(query)}`;
  const records =
    query.order === "follow"
      ? repeated(key, key, 700, follower(query))
      : repeated(key, key, Infinity, (signal) => read(query, signal));
  return [topicFrame(query.name ?? ""), toolbar(query), loaded(records, (all) => list(all, query))];
}

/**
 * Fetch one page. If a search finds nothing, continue it automatically for a few requests.
 * @param {Query} query @param {AbortSignal} signal @returns {Promise<Records>}
 */
async function read(query, signal) {
  /** @type {RecordPage} */
  let page = await get("records", query, signal);
  for (let sent = 1; sent < SEARCH_REQUESTS && page.next; sent++) {
    if (page.records.length || page.missing.length) break;
    page = await get("records", { ...query, cursor: page.next }, signal);
  }
  return page;
}

/**
 * Return a function that adds newly arrived records on each call. If more than one page has
 * arrived, the excess is only counted.
 * @param {Query} query @returns {(signal: AbortSignal) => Promise<Records>}
 */
function follower(query) {
  /** @type {Records | undefined} */
  let last;
  return async (signal) => {
    /** @type {RecordPage} */
    const page = await get("records", { ...query, after: last?.ends }, signal);
    const records = [...page.records, ...(last?.records ?? [])].slice(0, MAX_FOLLOWED);
    const skipped = last ? (last.skipped ?? 0n) + BigInt(page.left) : 0n;
    last = { ...page, records, skipped, next: null };
    return last;
  };
}

/** @param {Query} query */
function toolbar(query) {
  /** @param {string} name @param {(value: string) => string | null} [convert] */
  const bound = (name, convert = (value) => value || null) => ({
    value: query[name] ?? "",
    onchange: (/** @type {Event} */ event) => {
      location.hash = changed({ [name]: convert(entered(event)), cursor: null });
    },
  });
  const search = { type: "search", placeholder: "in keys, values and headers", ...bound("search") };
  const when = { type: "datetime-local", step: 1, ...bound("time", fromField) };
  return h(
    "div.toolbar",
    { key: "toolbar" },
    field("Search", h("input", search)),
    field("Order", select(ORDERS, bound("order"))),
    field("Partitions", h("input.narrow", { placeholder: "all, 3, 0-9", ...bound("partitions") })),
    query.order !== "follow" && [
      field("From offset", h("input.narrow", { inputmode: "numeric", ...bound("offset") })),
      field(`From time (${ZONE})`, h("input", { ...when, value: toField(query.time) })),
    ],
    formatFields(query, ["keyAs", "Key as"], ["valueAs", "Value as"]),
  );
}

/** @param {Records} page @param {Query} query */
function list(page, query) {
  const { name, keyAs, valueAs } = query;
  const rows = table(
    ["#Partition", "#Offset", "Time", "Key", "Value"],
    page.records.map((record) => {
      const { partition, offset } = record;
      const href = address("record", { name, partition, offset, keyAs, valueAs });
      const headers = record.headerCount > 0 && plural(record.headerCount, "header");
      const value = [kindBadge(record), content(record.value), h("small.muted", null, headers)];
      return [
        `${partition} ${offset}`,
        partition,
        h("a", { href }, count(offset)),
        h("time.muted", null, moment(record.timestamp)),
        record.kind !== "marker" && h("div.brief.short", null, content(record.key)),
        h("div.brief", { class: record.kind }, value),
      ];
    }),
    query.search ? "No matches found so far." : "There are no records in this range.",
  );
  const places = page.records.map(({ partition, offset }) => `${partition}:${offset}`).join();
  const save = () => attempt(download("records/export", { name, places }, `${name}.jsonl`));
  const skipped = `${count(page.skipped)} offsets were skipped, because records arrived too fast.`;
  return [
    page.note && notice("info", page.note),
    Boolean(page.skipped) && notice("warn", skipped),
    card("Records", places && button("Export this page", save, { class: "quiet" }), rows),
    query.order !== "follow" && progress(page, query),
  ];
}

/** @param {Records} page @param {Query} query */
function progress({ next, passed, left }, { search, cursor }) {
  const total = BigInt(passed) + BigInt(left);
  const words = `${search ? "Searched" : "Read"} ${count(passed)} of ${count(total)} offsets`;
  return h(
    "nav.pager",
    { "aria-label": "Pages" },
    h("a.button", { href: cursor !== undefined && changed({ cursor: null }) }, "First page"),
    h("span.muted", null, words),
    h("a.button", { href: next !== null && changed({ cursor: next }) }, "Next page"),
  );
}
