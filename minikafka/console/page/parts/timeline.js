// What has happened, newest first, each with its reason.

import { h } from "../core/dom.js";
import { time } from "../core/format.js";
import { icon } from "./icons.js";
import { empty } from "./panels.js";

/** A reason is given once, where it first appears.
 * @param {Happening[]} happenings @param {string} whenEmpty */
export function timeline(happenings, whenEmpty) {
  if (!happenings.length) return empty(whenEmpty);
  const items = happenings.map(({ id, at, tone, text, why }, index) => {
    const isNew = happenings.findIndex((each) => each.why === why) === index;
    const words = h("div", null, h("p", null, text), why && isNew && h("p.muted", null, why));
    return h("li", { key: id, class: tone }, icon(tone), words, h("time.muted", null, time(at)));
  });
  return h("ol.timeline", { tabindex: 0, "aria-label": "Timeline" }, items);
}
