// Line icons on a 16 by 16 grid. Each tone has a different shape, so colour is never the only cue.

import { h } from "../core/dom.js";

const RING = "M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 0 0 0-12.5";

/** @type {Record<string, string>} */
const PATHS = {
  good: `${RING}M5.4 8.2l1.8 1.8l3.4-3.8`,
  warn: "M8 2l6.5 11.5h-13zM8 6.6v3M8 11.5v.1",
  bad: `${RING}M5.8 5.8l4.4 4.4M10.2 5.8l-4.4 4.4`,
  info: `${RING}M8 7.4v3.4M8 5.2v.1`,
  gap: "M3 8h.1M8 8h.1M13 8h.1",
  cluster: "M2 2.5h12v4.5h-12zM2 9h12v4.5h-12zM4.6 4.75h.1M4.6 11.25h.1",
  topics: "M2 4h12M2 8h9M2 12h6",
  groups:
    "M6 3a2.2 2.2 0 1 0 0 4.4a2.2 2.2 0 0 0 0-4.4M1.8 13.2c.4-4.6 8-4.6 8.4 0" +
    "M10.6 3.2c2.2.6 2.2 3.4 0 4M12 9.9c1.3.5 2.1 1.6 2.3 3.3",
  schemas:
    "M6 2.5c-3.4 0-.6 5.5-3.8 5.5c3.2 0 .4 5.5 3.8 5.5M10 2.5c3.4 0 .6 5.5 3.8 5.5c-3.2 0-.4 5.5-3.8 5.5",
  transactions: "M2.5 5.5h11l-2.8-2.8M13.5 10.5h-11l2.8 2.8",
  access: "M3.5 7h9v6.5h-9zM5.5 7v-2a2.5 2.5 0 0 1 5 0v2",
  "what-if": "M9 1.5l-6 7.5h4.5l-.5 5.5l6-7.5h-4.5z",
  theme: "M13.5 9.6a5.8 5.8 0 1 1-7.1-7.1a5 5 0 0 0 7.1 7.1",
  expand: "M6 3.5l4.5 4.5l-4.5 4.5",
  copy: "M5.5 5.5h8v8h-8zM10.5 5.5v-3h-8v8h3",
  download: "M8 2.5v8M4.5 7.2l3.5 3.5l3.5-3.5M2.5 13.5h11",
  refresh: "M13.2 9.5a5.4 5.4 0 1 1-.9-4.8M13 2v3.3h-3.3",
  filter: "M2 3h12l-4.6 5.4v4.8l-2.8-1.4v-3.4z",
  column: "M2 3h12v10h-12zM6 3v10M10 3v10",
  remove: "M4 4l8 8M12 4l-8 8",
  leader: "M8 2l1.8 3.9l4.2.5l-3.1 2.9l.8 4.2l-3.7-2.1l-3.7 2.1l.8-4.2l-3.1-2.9l4.2-.5z",
};

/** Return the icon with the given name, or nothing if there is none. @param {string} name */
export function icon(name) {
  const d = PATHS[name];
  return d && h("svg.icon", { viewBox: "0 0 16 16", "aria-hidden": "true" }, h("path", { d }));
}
