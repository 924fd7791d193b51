// Keeps what is on the screen fresh. A view names what it needs while it is drawn; what no view
// names any more is no longer asked for. The next request waits for the last answer, so a slow
// browser or cluster makes nothing pile up.

import { encode } from "./address.js";
import { get, messageOf } from "./server.js";

/** After an error `value` is the last one that came.
 * @template T @typedef {{ value: T | null, error: string | null }} Live */
/** @typedef {Live<unknown> & { subject: string, stop: AbortController, wake: () => void }} Feed */

const RETRY_MS = 2000;
/** So long a hidden page goes on asking: who comes back from the editor wants to see what has
 * happened, but a tab that is forgotten must not burden the brokers for days. */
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

/** Draw the page again, once for all who ask in this turn. */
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

/** Ask for everything now: the user has changed something. */
export function refresh() {
  for (const feed of feeds.values()) feed.wake();
}

/**
 * The latest answer to a GET. Until the first one, that for the same topic or group stands in.
 * @template T @param {string} path @param {Changes} [query] @param {number} [everyMs]
 * @returns {Live<T>}
 */
export function live(path, query = {}, everyMs = 1000) {
  const subject = path + encode({ name: query.name, id: query.id, kind: query.kind });
  return repeated(path + encode(query), subject, everyMs, (signal) => get(path, query, signal));
}

/**
 * The latest result of `ask`. With an interval of Infinity it is repeated only by `refresh`.
 * @template T @param {string} key @param {string} subject @param {number} everyMs
 * @param {(signal: AbortSignal) => Promise<T>} ask @returns {Live<T>}
 */
export function repeated(key, subject, everyMs, ask) {
  named.add(key);
  let feed = feeds.get(key);
  if (!feed) {
    const value = [...feeds.values()].find((each) => each.subject === subject)?.value ?? null;
    feed = { value, error: null, subject, stop: new AbortController(), wake: () => {} };
    feeds.set(key, feed);
    void run(feed, everyMs, ask);
  }
  return /** @type {Live<T>} */ (feed);
}

/** @param {Feed} feed @param {number} everyMs @param {(signal: AbortSignal) => Promise<unknown>} ask */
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
    const waitMs = feed.error ? RETRY_MS : everyMs;
    const timer = Number.isFinite(waitMs) ? setTimeout(feed.wake, waitMs) : undefined;
    await woken;
    clearTimeout(timer);
    if (document.hidden && Date.now() - lastSeenAt > HIDDEN_MS) await seenAgain();
  }
}

function seenAgain() {
  return new Promise((resolve) => {
    document.addEventListener("visibilitychange", resolve, { once: true });
  });
}

/** What this console can do. Asking for it also tells the server that a page is open.
 * @returns {About | null} */
export function about() {
  return /** @type {Live<About>} */ (live("about", {}, 2000)).value;
}

/** Whether to offer changes; it is the server that refuses them. */
export function mayChange() {
  return about()?.readOnly === false;
}
