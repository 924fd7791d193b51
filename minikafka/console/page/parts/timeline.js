// The timeline, which lists events newest first with their explanations.

import { h } from "../core/dom.js";
import { time } from "../core/format.js";
import { icon } from "./icons.js";
import { empty } from "./panels.js";

/** The server sends no more events than this. */
const SHOWN = 60;

/**
 * Return the list of events. Each explanation is shown only where it first appears.
 * @param {TimelineEvent[]} events @param {string} whenEmpty
 */
export function timeline(events, whenEmpty) {
  if (!events.length) return empty(whenEmpty);
  const items = events.map(({ id, at, tone, text, why }, index) => {
    const isNew = events.findIndex((each) => each.why === why) === index;
    const words = h("div", null, h("p", null, text), why && isNew && h("p.muted", null, why));
    return h("li", { key: id, class: tone }, icon(tone), words, h("time.muted", null, time(at)));
  });
  const note = events.length >= SHOWN && empty(`Only the latest ${SHOWN} events are shown.`);
  return [h("ol.timeline", { tabindex: 0, "aria-label": "Timeline" }, items), note];
}
