// The banners that say on every page what does not work and which scene is running, and the wording
// for incomplete lists.

import { address, here } from "../core/address.js";
import { h } from "../core/dom.js";
import { plural } from "../core/format.js";
import { about } from "../core/live.js";
import { notice } from "./panels.js";

export function outageBanner() {
  const failures = about()?.outage ?? [];
  const lines = failures.map(({ problem, effect }) =>
    h("p", null, h("b", null, problem), " ", effect),
  );
  return lines.length > 0 && h("div.outage", { key: "outage" }, notice("bad", lines));
}

export function sceneBanner() {
  const scene = about()?.scene;
  if (!scene || here().view === "what-if") return null;
  const link = h("a", { href: address("what-if", { name: scene.name }) }, scene.title);
  const words = ["The scene ", link, " is running, and its faults stay until it ends. "];
  return h("div.running", { key: "scene" }, notice("warn", words, scene.faults.join(" ")));
}

/**
 * Format the length of a list, parts of which the cluster may not have provided.
 * @param {Incomplete & { total: number | null, isComplete?: boolean }} list @param {string} noun
 */
export function tally({ total, missing, isComplete = !missing.length }, noun) {
  if (total === null) return `number of ${noun}s unknown`;
  return `${isComplete ? "" : "at least "}${plural(total, noun)}`;
}

/**
 * Return the text for an empty list, which is `none` only if no outage or ACL hides a part.
 * @param {Incomplete} list @param {string} none
 */
export function noneOrUnknown({ missing }, none) {
  return missing.length ? "Unknown, because the console cannot see all of the cluster." : none;
}
