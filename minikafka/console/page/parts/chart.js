// A chart of one value over time. Periods in which the value is unknown are marked.

import { h } from "../core/dom.js";
import { time } from "../core/format.js";

const SHORTEST_MS = 30_000;

/**
 * @param {string} label @param {Point[]} points @param {(value: number) => string} format
 * @param {import("../core/dom.js").Child} [headline] replaces the latest value
 */
export function chart(label, points, format, headline) {
  const [end = Date.now(), latest] = points.at(-1) ?? [];
  const start = Math.min(points[0]?.[0] ?? end, end - SHORTEST_MS);
  const peak = Math.max(0, ...points.map(([, value]) => value ?? 0));
  const x = (/** @type {number} */ at) => ((at - start) / (end - start)) * 100;
  const y = (/** @type {number} */ value) => 99 - (value / (peak || 1)) * 88;

  /** @type {[number, number][][]} */
  const runs = [[]];
  for (const [at, value] of points) {
    if (value === null) runs.push([]);
    else runs.at(-1)?.push([x(at), y(value)]);
  }
  const shapes = runs
    .filter((run) => run.length > 0)
    .map((run) => [
      h("path.area", { d: `M${run[0]?.[0]},100L${run.join("L")}V100z` }),
      h("path.line", { d: `M${run.join("L")}h0` }),
    ]);
  const gaps = points.map(([at, value], index) => {
    if (value !== null || points[index - 1]?.[1] === null) return [];
    const next = points.slice(index).find(([, later]) => later !== null);
    const [from, to] = [x(at), x(next?.[0] ?? end)];
    const position = { "--from": `${from}%`, "--to": `${to}%`, title: "no data" };
    return h("div.gap", position, to - from > 25 && "no data");
  });

  const frame = { viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true" };
  const figure = h(
    "strong",
    null,
    headline ?? (latest === undefined ? "–" : latest === null ? "unknown" : format(latest)),
  );
  const most = shapes.length > 0 && `peak ${format(peak)}`;
  return h(
    "figure.chart",
    { key: label },
    h("figcaption", null, h("span", null, label), h("span", null, most)),
    figure,
    h("div.plot", null, h("svg", frame, shapes), gaps),
    h("div.axis", null, h("span", null, time(start)), h("span", null, time(end))),
  );
}
