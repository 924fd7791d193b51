// Reads the records of a list: a page, a search that reports its progress, or new records.

import { encode } from "../core/address.js";
import { refresh, repeated } from "../core/live.js";
import { place, remember, startLoading } from "../core/position.js";
import { get } from "../core/server.js";

/**
 * @typedef {object} Progress
 * @property {bigint} [skipped] the offsets that arrived too fast to be followed
 * @property {boolean} [isBusy] whether a search is still running
 * @property {() => void} [toggle] stops a running search, or continues it
 * @typedef {RecordPage & Progress} Records
 */

export const PAGE_RECORDS = 50;
export const MAX_FOLLOWED = 200;
const MAX_NOTICES = 5;
const MORE_NOTICES = "There were further problems.";
const STEP_MS = 400;
/** A search pauses after this long, so that a forgotten tab does not read a whole topic. */
const SEARCH_MS = 120_000;

/** Return the direction in which the records are read. @param {Query} query */
export function orderOf({ order, offset, time }) {
  return order || (offset || time ? "oldest" : "newest");
}

/** @param {Query} query @returns {import("../core/live.js").Live<Records>} */
export function readRecords(query) {
  const asked = { ...query, order: orderOf(query) };
  const key = `records${encode(asked)} ${place().refreshes ?? 0}`;
  if (asked.order === "follow") return repeated(key, key, 700, follower(asked));
  /** @param {Records | null} page */
  const waitMs = (page) => (page?.isBusy ? 0 : Infinity);
  return repeated(key, key, waitMs, reader(asked));
}

/**
 * Return a function that reads one more step on each call, until the page is full.
 * @param {Query} query @returns {(signal: AbortSignal) => Promise<Records>}
 */
function reader(query) {
  /** @type {Records | undefined} */
  let last;
  let before = keptEnds(query);
  let stopAt = Date.now() + SEARCH_MS;

  function toggle() {
    if (!last) return;
    last.isBusy = !last.isBusy;
    stopAt = last.isBusy ? Date.now() + SEARCH_MS : 0;
    refresh();
  }

  return async (signal) => {
    if (!last) startLoading();
    else if (!last.isBusy) return last;
    const cursor = last?.next ?? query.cursor;
    /** @type {RecordPage} */
    const step = await get("records", { ...query, cursor, before, stepMs: STEP_MS }, signal);
    signal.throwIfAborted();
    before ??= step.ends;
    if (!last) remember({ ends: before });
    const records = [...(last?.records ?? []), ...step.records];
    const missing = [...new Set([...(last?.missing ?? []), ...step.missing])];
    if (missing.length > MAX_NOTICES) missing.splice(MAX_NOTICES, Infinity, MORE_NOTICES);
    // A partition that cannot be read would otherwise be retried forever.
    const isStuck = step.missing.length > 0 && step.passed === (last?.passed ?? "0");
    const hasRoom = step.next !== null && records.length < PAGE_RECORDS;
    last = {
      ...step,
      records,
      missing,
      isBusy: hasRoom && !isStuck && Date.now() < stopAt,
      toggle,
    };
    return last;
  };
}

/**
 * Return the offsets at which the list ended when the user last saw it. New records are left out
 * only if they would move a record that the user has scrolled to, paged to or expanded.
 * @param {Query} query
 */
function keptEnds({ order }) {
  const { ends, open, scroll, trail } = place();
  return order === "newest" && (open?.length || scroll || trail) ? ends : undefined;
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
