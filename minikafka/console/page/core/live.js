// Polls the server for the data on the screen. A view requests its data while it is drawn, and
// polling stops for data that no view requests any more. Each poll waits for the previous response,
// so requests do not pile up when the browser or the cluster is slow.

import { encode } from "./address.js";
import { get, messageOf } from "./server.js";

/**
 * The result of polling. After an error, `value` is the last successful result.
 * @template T @typedef {{ value: T | null, error: string | null }} Live
 */
/** @typedef {Live<unknown> & { subject: string, stop: AbortController, wake: () => void }} Feed */
/** @template T @typedef {number | ((value: T | null) => number)} Interval in milliseconds */

const RETRY_MS = 2000;
/**
 * How long a hidden page keeps polling. A user who briefly switches to another window wants to see
 * what happened, but a forgotten tab must not load the brokers for days.
 */
const HIDDEN_MS = 15 * 60_000;
/** @type {Map<string, Feed>} */
const feeds = new Map();
/** @type {Set<string>} */
const named = new Set();
let draw = () => {};
let isDue = false;
let lastSeenAt = Date.now();

/** @param {() => void} drawPage */
export function start(drawPage) {
  draw = drawPage;
  document.addEventListener("visibilitychange", () => {
    lastSeenAt = Date.now();
  });
  redraw();
}

/** Schedule a redraw. All calls within one task result in a single redraw. */
export function redraw() {
  if (isDue) return;
  isDue = true;
  queueMicrotask(() => {
    isDue = false;
    named.clear();
    draw();
    for (const [key, feed] of feeds) {
      if (named.has(key)) continue;
      feed.stop.abort();
      feed.wake();
      feeds.delete(key);
    }
  });
}

/** Poll all data immediately, for example after the user has changed something. */
export function refresh() {
  for (const feed of feeds.values()) feed.wake();
}

/**
 * Poll a GET route and return its latest response. Until the first response arrives, return an
 * earlier response for the same topic or group.
 * @template T @param {string} path @param {Changes} [query] @param {number} [everyMs]
 * @returns {Live<T>}
 */
export function live(path, query = {}, everyMs = 1000) {
  const subject = path + encode({ name: query.name, id: query.id, kind: query.kind });
  return repeated(path + encode(query), subject, everyMs, (signal) => get(path, query, signal));
}

/**
 * Call `ask` repeatedly and return its latest result. If the interval is Infinity, only `refresh`
 * repeats the call. The interval may depend on the latest result.
 * @template T @param {string} key @param {string} subject @param {Interval<T>} everyMs
 * @param {(signal: AbortSignal) => Promise<T>} ask @returns {Live<T>}
 */
export function repeated(key, subject, everyMs, ask) {
  named.add(key);
  let feed = feeds.get(key);
  if (!feed) {
    const value = [...feeds.values()].find((each) => each.subject === subject)?.value ?? null;
    feed = { value, error: null, subject, stop: new AbortController(), wake: () => {} };
    feeds.set(key, feed);
    void run(feed, /** @type {Interval<unknown>} */ (everyMs), ask);
  }
  return /** @type {Live<T>} */ (feed);
}

/**
 * @param {Feed} feed @param {Interval<unknown>} everyMs
 * @param {(signal: AbortSignal) => Promise<unknown>} ask
 */
async function run(feed, everyMs, ask) {
  while (!feed.stop.signal.aborted) {
    const woken = new Promise((resolve) => {
      feed.wake = () => resolve(null);
    });
    try {
      feed.value = await ask(feed.stop.signal);
      feed.error = null;
    } catch (error) {
      feed.error = messageOf(error);
    }
    redraw();
    const usualMs = typeof everyMs === "number" ? everyMs : everyMs(feed.value);
    const waitMs = feed.error ? RETRY_MS : usualMs;
    const timer = Number.isFinite(waitMs) ? setTimeout(feed.wake, waitMs) : undefined;
    await woken;
    clearTimeout(timer);
    if (document.hidden && Date.now() - lastSeenAt > HIDDEN_MS) await untilVisible();
  }
}

function untilVisible() {
  return new Promise((resolve) => {
    document.addEventListener("visibilitychange", resolve, { once: true });
  });
}

/**
 * Return the console's capabilities. This poll also shows the server that a page is open.
 * @returns {About | null}
 */
export function about() {
  return /** @type {Live<About>} */ (live("about", {}, 2000)).value;
}

/** Return whether to show controls that change the cluster. The server enforces read-only mode. */
export function mayChange() {
  return about()?.readOnly === false;
}

/** Return whether to show controls that write to a topic, expand it or delete it. @param {string} name */
export function mayChangeTopic(name) {
  return mayChange() && !about()?.internalTopics.includes(name);
}
