// Formats numbers and times. 64-bit counts never pass through a double, and every time includes its
// time zone.

const UNKNOWN = "–";
const WHOLE = new Intl.NumberFormat("en");
const SHORT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const CLOCK = /** @type {const} */ ({ hour: "2-digit", minute: "2-digit", second: "2-digit" });
// The Swedish locale formats dates in ISO 8601 order.
const DAY = new Intl.DateTimeFormat("sv", { dateStyle: "short" });
const TIME = new Intl.DateTimeFormat("en-GB", { ...CLOCK, timeZoneName: "short" });
const EXACT = new Intl.DateTimeFormat("en-GB", {
  ...CLOCK,
  fractionalSecondDigits: 3,
  timeZoneName: "short",
});

export const ZONE = TIME.resolvedOptions().timeZone;

/** @param {Long | number | bigint | null | undefined} value */
export function count(value) {
  return value === null || value === undefined ? UNKNOWN : WHOLE.format(BigInt(value));
}

/** Format a number compactly, as in `1.2K`. @param {number} value */
export function short(value) {
  return SHORT.format(Math.round(value * 10) / 10);
}

/**
 * Format a count with a noun, as in `3 topics`.
 * @param {Long | number} value @param {string} noun
 */
export function plural(value, noun) {
  return `${count(value)} ${noun}${String(value) === "1" ? "" : "s"}`;
}

/**
 * Format the length of a list that may have been cut, as in `100 of 130 members`.
 * @param {number} shown @param {number} total @param {string} noun
 */
export function partOf(shown, total, noun) {
  return `${shown < total ? `${count(shown)} of ` : ""}${plural(total, noun)}`;
}

/** @param {Long | number | null | undefined} value */
export function bytes(value) {
  if (value === null || value === undefined) return UNKNOWN;
  const power = Math.min(5, Math.floor(Math.log10(Math.max(1, Number(value))) / 3));
  const scaled = Number(value) / 1000 ** power;
  const unit = ["B", "kB", "MB", "GB", "TB", "PB"][power];
  return `${scaled.toFixed(power && scaled < 100 ? 1 : 0)} ${unit}`;
}

const SECONDS = { year: 31_536_000, day: 86_400, h: 3600, min: 60, s: 1 };

/** Format a duration in its two largest units, as in `1 h 30 min`. @param {number} ms */
export function duration(ms) {
  if (ms < 1000) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 10_000) return `${Number((ms / 1000).toFixed(1))} s`;
  let rest = Math.round(ms / 1000);
  const parts = Object.entries(SECONDS).map(([unit, seconds]) => {
    const number = Math.floor(rest / seconds);
    rest %= seconds;
    return number && (seconds >= SECONDS.day ? plural(number, unit) : `${number} ${unit}`);
  });
  const first = parts.findIndex(Boolean);
  return parts
    .slice(first, first + 2)
    .filter(Boolean)
    .join(" ");
}

/** Format a time of day, as in `14:03:59 CET`. @param {number} at */
export function time(at) {
  return TIME.format(at);
}

/** Format a record's timestamp. A producer may have set it to any value. @param {Long} timestamp */
export function moment(timestamp) {
  const date = new Date(Number(timestamp));
  if (timestamp === "-1") return "no timestamp";
  if (Number.isNaN(date.getTime())) return `${timestamp} ms`;
  return `${DAY.format(date)} ${EXACT.format(date)}`;
}

/**
 * Convert a timestamp to the value of a `datetime-local` field in the local time zone. Like the
 * server, it takes a number with nine or ten digits as seconds.
 * @param {string | undefined} timestamp
 */
export function toField(timestamp) {
  const date = new Date(Number(timestamp) * (/^\d{9,10}$/.test(timestamp ?? "") ? 1000 : 1));
  if (Number.isNaN(date.getTime())) return "";
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

/** Zeros keep a time in early 1970 from being taken as seconds. @param {string | undefined} value */
export function fromField(value) {
  return value ? String(new Date(value).getTime()).replace(/^\d{9,10}$/, "00$&") : null;
}
