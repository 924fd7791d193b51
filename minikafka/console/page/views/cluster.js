// The cluster view, with a health summary, the brokers, rate charts, the quorum and the timeline.

import { address } from "../core/address.js";
import { h } from "../core/dom.js";
import { bytes, count, plural, short } from "../core/format.js";
import { live } from "../core/live.js";
import { asKnown, brokerTile } from "../parts/brokers.js";
import { chart } from "../parts/chart.js";
import { unknown } from "../parts/figures.js";
import { badge, card, empty, heading, loaded, notice, table } from "../parts/panels.js";
import { timeline } from "../parts/timeline.js";

/** @template T @typedef {import("../core/live.js").Live<T>} Live */

export function clusterView() {
  const cluster = /** @type {Live<ClusterView>} */ (live("cluster"));
  const { value } = cluster;
  const size = value && [plural(value.topics, "topic"), plural(value.partitions, "partition")];
  return [
    heading(
      "Cluster",
      size && `${size.join(" and ")}, including internal topics · id ${value.id}`,
      value && partitionBadges(value),
    ),
    value && health(),
    loaded(cluster, (last) => overview(last, Boolean(cluster.error))),
  ];
}

/** @param {ClusterView} cluster */
function partitionBadges({ underReplicated, offline }) {
  return [
    offline > 0 && badge("bad", `${count(offline)} without a leader`),
    underReplicated > 0 && badge("warn", `${count(underReplicated)} under-replicated`),
  ];
}

function health() {
  const { value, error } = /** @type {Live<Health>} */ (live("health", {}, 2000));
  if (!value || error) return notice("info", error ?? "Examining the cluster…");
  const { findings, unseen, summary, isOutage } = value;
  const problems = findings.map(({ problem, remedy }) => folded(problem, [remedy]));
  return notice(
    isOutage ? "bad" : findings.length ? "warn" : "good",
    findings.length
      ? h("b", null, `The doctor found ${plural(findings.length, "problem")}.`)
      : summary,
    problems,
    unseen.length > 0 && folded("Some checks could not be run.", unseen),
  );
}

/** @param {string} summary @param {string[]} paragraphs */
function folded(summary, paragraphs) {
  const more = paragraphs.map((text) => h("p.muted", null, text));
  return h("details.findings", { key: summary }, h("summary", null, summary), more);
}

/** @param {ClusterView} cluster @param {boolean} isOutdated */
function overview(cluster, isOutdated) {
  const rates = /** @type {Live<Rates>} */ (live("rates")).value;
  const tiles = cluster.brokers.map((broker) =>
    brokerTile(
      asKnown(broker, isOutdated),
      h("p.muted", null, [broker.address, broker.rack].filter(Boolean).join(" · ")),
      h("p.muted", null, holdings(broker, rates?.sizes[broker.id])),
      h("p", null, h("a", { href: address("broker", { id: broker.id }) }, "Configs and disks")),
    ),
  );
  const quiet =
    "Nothing has changed yet. Elections, leader changes and ISR changes will appear here.";
  return [
    h("div.tiles", { key: "brokers" }, tiles),
    h(
      "div.columns",
      { key: "rates" },
      chart("Records written", rates?.records ?? [], (value) => `${short(value)}/s`),
      chart("Log growth, all replicas", rates?.bytes ?? [], (value) => `${bytes(value)}/s`),
    ),
    h(
      "div.columns.uneven",
      { key: "history" },
      card("Timeline", null, timeline(cluster.timeline, quiet)),
      quorumCard(isOutdated ? null : cluster.quorum),
    ),
  ];
}

/** @param {Broker} broker @param {Long | undefined} size */
function holdings({ leaders, replicas }, size) {
  const parts = [plural(replicas, "replica"), plural(leaders, "leader"), size && bytes(size)];
  return parts.filter(Boolean).join(" · ");
}

/** @param {Quorum | null} quorum */
function quorumCard(quorum) {
  if (!quorum) return card("Metadata quorum", null, empty("Unknown. See the notice above."));
  const replicas = table(
    ["Node", "Role", "#Log end", "#Lag"],
    quorum.replicas.map(({ id, isVoter, logEnd }) => {
      const role = id === quorum.leader ? "leader" : isVoter ? "voter" : "observer";
      const behind = BigInt(quorum.highWatermark) - BigInt(logEnd);
      if (logEnd === "-1") return [id, id, role, unknown(), unknown()];
      return [id, id, role, count(logEnd), count(behind > 0 ? behind : 0)];
    }),
    "",
  );
  return card("Metadata quorum", `epoch ${quorum.epoch}`, h("div.quorum", null, replicas));
}
