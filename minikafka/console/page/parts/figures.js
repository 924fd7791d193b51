// Table cells for figures that may be unknown, and the readable form of a config's value.

import { h } from "../core/dom.js";
import { bytes, count, duration } from "../core/format.js";
import { sortedAs } from "./sorting.js";

/** @typedef {import("../core/dom.js").Child} Child */

/** Kafka uses the largest 64-bit integer for limits that are switched off. */
const LONG_MAX = "9223372036854775807";

/** Stand in for a figure that is missing. @param {boolean} [isPending] whether it is on its way */
export function unknown(isPending = false) {
  return h("span.muted", { "data-sort": "" }, isPending ? "…" : "unknown");
}

/**
 * Show a figure, or say that it is unknown.
 * @param {Long | number | null} value @param {(value: Long | number) => Child} [format]
 * @param {boolean} [isPending]
 */
export function figure(value, format = count, isPending = false) {
  return value === null ? unknown(isPending) : sortedAs(value, format(value));
}

/**
 * Show a sum that leaves out the unavailable partitions if `isPartial` is true.
 * @param {Long | null} value @param {boolean} isPartial
 */
export function total(value, isPartial) {
  if (isPartial) return figure(value, (sum) => `at least ${count(sum)}`);
  return value === null ? h("span.muted", null, "none") : count(value);
}

/**
 * Return the format for the size of a topic's replicas.
 * @param {boolean} isPartial whether some replicas may not have reported their size
 */
export function logSize(isPartial) {
  return (/** @type {Long | number} */ size) => (isPartial ? "at least " : "") + bytes(size);
}

/**
 * Return a config's value as a duration or a size, or null if it is neither or is readable already.
 * @param {string} name @param {string | null} value
 */
export function readable(name, value) {
  if (value === null || !/^-?\d+$/.test(value)) return null;
  const words = name.split(".");
  if (value === LONG_MAX || (value === "-1" && words.includes("retention"))) return "unlimited";
  const unit = ["bytes", "ms", "seconds", "minutes", "hours"].find((each) => words.includes(each));
  const isSize = unit === "bytes" || /\.(buffer|message\.max)\.size$/.test(name);
  if (!unit && !isSize) return null;
  if (Number(value) < (unit === "ms" || isSize ? 1000 : 1)) return null;
  if (isSize) return binaryBytes(Number(value)) + (name.includes("per.second") ? "/s" : "");
  return duration(Number(value) * ({ seconds: 1e3, minutes: 6e4, hours: 36e5 }[unit ?? ""] ?? 1));
}

/** Format a limit. Most are powers of two, which decimal units would obscure. @param {number} value */
export function binaryBytes(value) {
  if (value % 1000 === 0 && value % 2 ** 20 !== 0 && value % 102_400 !== 0) return bytes(value);
  const power = Math.min(5, Math.floor(Math.log2(Math.max(1, value)) / 10));
  const scaled = Number((value / 1024 ** power).toFixed(1));
  return `${scaled} ${["B", "KiB", "MiB", "GiB", "TiB", "PiB"][power]}`;
}
