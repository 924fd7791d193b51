// The record browser, which reads a topic from either end, an offset or a time. It can also search
// and filter the records, and follow new ones.

import { changed, encode } from "../core/address.js";
import { h } from "../core/dom.js";
import { count, plural } from "../core/format.js";
import { redraw } from "../core/live.js";
import { finishLoading, place, readAgain, turnTo } from "../core/position.js";
import { download } from "../core/server.js";
import { button, enteredQuery } from "../parts/controls.js";
import { copyButton } from "../parts/copy-button.js";
import { attempt, openForm, report } from "../parts/dialog.js";
import { icon } from "../parts/icons.js";
import { empty, loaded, notice } from "../parts/panels.js";
import { MAX_FOLLOWED, PAGE_RECORDS, readRecords } from "../parts/record-reading.js";
import { recordTable } from "../parts/record-table.js";
import { recordToolbar } from "../parts/record-toolbar.js";
import { topicFrame } from "../parts/topic-frame.js";

/** @typedef {import("../parts/record-reading.js").Records} Records */

/** @typedef {(page: Records, query: Query) => unknown} Export */

const MAX_TRAIL = 100;
/** @type {{ key: string, action: Export } | null} An export that waits for its list to load. */
let awaited = null;

/** @param {Query} query */
export function recordsView(query) {
  const reading = readRecords(query);
  if (awaited?.key !== encode(query) || reading.error) awaited = null;
  const records = loaded(reading, (page) => list(page, query));
  // The button stays while a list loads, because a click on it may have entered the list's filter.
  const actions = [h("div"), h("div.row", null, exportButton(null, query))];
  const loading = h("section.card", { key: "records" }, h("header", null, actions), records);
  const isLoading = !reading.value && !reading.error;
  return [topicFrame(query.name ?? ""), recordToolbar(query), isLoading ? loading : records];
}

/**
 * Run an export on the list that the fields describe, after it has loaded if they have just changed.
 * @param {Export} action @param {Records | null} page @param {Query} query
 */
function exportEntered(action, page, query) {
  const key = encode(enteredQuery());
  if (page && key === encode(query)) return action(page, query);
  awaited = { key, action };
  return redraw();
}

/** @param {Records | null} page @param {Query} query */
function exportButton(page, query) {
  const save = () => exportEntered(exportPage, page, query);
  const look = { key: "export", class: "quiet small" };
  return button([icon("download"), "Export this page"], save, look);
}

/** @param {Records} page @param {Query} query */
function list(page, query) {
  const skipped = `${count(page.skipped)} offsets were skipped, because records arrived too fast.`;
  const isFollowing = query.order === "follow";
  const hasRecords = page.records.length > 0;
  if (!hasRecords && !page.isBusy) finishLoading();
  if (awaited && !page.isBusy) {
    const { action } = awaited;
    awaited = null;
    if (hasRecords) queueMicrotask(() => action(page, query));
  }
  const all = () => exportEntered(exportAll, page, query);
  const newer = page.newer !== "0" && plural(page.newer, "newer offset");
  const actions = [
    newer && h("span.muted", null, newer),
    !isFollowing && button([icon("refresh"), "Refresh"], readAgain, { class: "quiet small" }),
    page.command && button("Export all matches", all, { class: "quiet small" }),
    hasRecords && exportButton(page, query),
  ];
  const cut = page.records.length >= MAX_FOLLOWED ? `, and showing the last ${MAX_FOLLOWED}` : "";
  const status = isFollowing ? `Waiting for new records${cut}` : progress(page, query);
  const top = h("header", null, h("div.row.status", null, status), h("div.row", null, actions));
  const title = h("h2.unseen", null, "Records");
  const rows = hasRecords ? recordTable(page, query) : empty(whyEmpty(page, query));
  return [
    page.note && notice("info", page.note),
    Boolean(page.skipped) && notice("warn", skipped),
    h("section.card", { key: "records", "aria-label": "Records" }, title, top, rows),
    !isFollowing && pager(page, query),
  ];
}

/** @param {Records} page @param {Query} query */
function progress({ records, passed, left, next, isBusy, toggle, missing }, { search, filter }) {
  const total = BigInt(passed) + BigInt(left);
  if (!total && missing.length) return h("b", null, "Number of records unknown");
  const isSearch = Boolean(search || filter);
  const found = isSearch && records.length === 1 ? "1 match" : `${count(records.length)} matches`;
  const words = `${isSearch ? "Searched" : "Read"} ${count(passed)} of ${count(total)} offsets`;
  const isUnfinished = next !== null && records.length < PAGE_RECORDS;
  const bar = { max: String(total), value: passed, "aria-label": "Progress of the search" };
  return [
    h("b", null, isSearch ? found : plural(records.length, "record")),
    h("span.muted", null, words),
    isUnfinished && h("progress", bar),
    isUnfinished && toggle && button(isBusy ? "Stop" : "Continue", toggle, { class: "small" }),
  ];
}

/** @param {Records} page @param {Query} query */
function whyEmpty({ isBusy, next, missing }, { search, filter }) {
  if (isBusy) return "Searching…";
  if (!search && !filter) {
    return missing.length ? "No records could be read." : "There are no records in this range.";
  }
  if (next !== null || missing.length) return "No matches in the records that were searched.";
  const asFilter = changed({ filter: search, search: null, cursor: null });
  const isCondition = /^\S+\s*(=|!=|<|>)|\scontains\s/.test(search ?? "");
  return ["No record matches. ", isCondition && h("a", { href: asFilter }, "Use it as a filter")];
}

/** @type {Export} */
function exportAll({ command }, { name, keyAs, valueAs, headersAs, offset, order }) {
  if (!command) return;
  let text = "This command prints all committed matches. Add -F if you need credentials.";
  if (keyAs || valueAs || headersAs) {
    text += " It ignores the formats that you chose, so its matches can differ from this list.";
  }
  if (offset && order === "newest") text += ` It also prints those after offset ${offset}.`;
  const copy = copyButton("export", "command", () => command);
  const body = () => [h("p", null, text), h("p", null, h("code", null, command)), copy];
  report(`Export all matches in ${name}`, body);
}

/** @type {Export} */
function exportPage({ records }, { name }) {
  const kept = records.filter(({ kind }) => kind === "record");
  const places = kept.map(({ partition, offset }) => `${partition}:${offset}`).join();
  // If the topic was recreated while the list grew, these are two ids, which the server refuses.
  const topicId = [...new Set(kept.map((record) => record.topicId))].join();
  async function save() {
    const asked = { name, topicId, places, skipsDeleted: 1 };
    const text = await (await download("records/export", asked, `${name}.jsonl`)).text();
    const deleted = kept.length - (text.split("\n").length - 1);
    if (!deleted) return;
    const why = `The file lacks ${plural(deleted, "record")}, deleted since the list was read.`;
    report(`Exported a part of this page of ${name}`, () => notice("warn", why));
  }
  const omitted = records.filter(({ kind }) => kind === "aborted" || kind === "undecided").length;
  if (!omitted) return attempt(`export records of ${name}`, save());
  const text =
    `The file leaves out ${plural(omitted, "record")} of aborted or open transactions, because ` +
    "replaying it would turn them into ordinary records.";
  const body = () => h("p", null, text);
  return openForm({ title: `Export this page of ${name}`, body, action: "Export", submit: save });
}

/** @param {Records} page @param {Query} query */
function pager({ next, isBusy }, query) {
  const cursor = query.cursor ?? null;
  const { ends, trail = [] } = place();
  /** @param {string} text @param {string | null | undefined} to @param {(string | null)[]} earlier */
  function link(text, to, earlier) {
    if (to === undefined) return h("a.button", null, text);
    /** @param {MouseEvent} event */
    function onclick(event) {
      if (event.ctrlKey || event.metaKey || event.shiftKey) return;
      event.preventDefault();
      turnTo({ cursor: to }, { ends, trail: earlier.slice(-MAX_TRAIL) });
    }
    return h("a.button", { href: changed({ cursor: to }), onclick }, text);
  }
  if (cursor === null && next === null) return null;
  return h(
    "nav.pager",
    { "aria-label": "Pages" },
    h("a.button", { href: cursor !== null && changed({ cursor: null }) }, "First page"),
    link("Previous page", trail.at(-1), trail.slice(0, -1)),
    link("Next page", (!isBusy && next) || undefined, [...trail, cursor]),
  );
}
