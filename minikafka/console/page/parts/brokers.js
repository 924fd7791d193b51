// The tile that shows one broker.

import { h } from "../core/dom.js";
import { icon } from "./icons.js";
import { badge } from "./panels.js";

/** @type {Record<Broker["state"], [Tone, string]>} */
const STATES = {
  up: ["good", "up"],
  fenced: ["bad", "fenced"],
  silent: ["bad", "no response"],
  unknown: ["plain", "unknown"],
};

/**
 * Drop a broker's state and role if the console can no longer see the cluster.
 * @param {Broker} broker @param {boolean} isOutdated @returns {Broker}
 */
export function asKnown(broker, isOutdated) {
  return isOutdated ? { ...broker, state: "unknown", role: "role unknown" } : broker;
}

/** @param {Pick<Broker, "state">} broker */
export function brokerBadge({ state }) {
  return badge(...STATES[state]);
}

/** @param {Broker} broker @param {import("../core/dom.js").Child[]} more */
export function brokerTile({ id, state, role }, ...more) {
  const isActive = role === "active controller";
  return h(
    "article.broker",
    { key: id, class: state },
    h("header", null, h("h2", null, `Broker ${id}`), brokerBadge({ state })),
    h("p.role", { class: isActive && "active" }, isActive && icon("leader"), role),
    more,
  );
}
