// The read-only view of SCRAM users, ACLs and quotas.

import { address } from "../core/address.js";
import { h } from "../core/dom.js";
import { live } from "../core/live.js";
import { filter, pager, tabs } from "../parts/controls.js";
import { heading, loaded, table } from "../parts/panels.js";

const KINDS = [
  {
    kind: "users",
    label: "Users",
    titles: ["User", "Mechanism", "#Iterations"],
    none: "No user has a SCRAM password. The cluster stores no users for other mechanisms.",
  },
  {
    kind: "rights",
    label: "ACLs",
    titles: ["Principal", "Permission", "Operation", "Resource", "Name", "From host"],
    none: "There are no ACLs.",
  },
  {
    kind: "quotas",
    label: "Quotas",
    titles: ["Entity", "Quota", "#Limit"],
    none: "There are no quotas.",
  },
];

/** Return the cells of a quota, in which a byte rate is readable. @param {string[]} row */
function quota([entity, name, limit, rate]) {
  return [entity, name, rate ? [rate, h("small.muted.exact", null, limit)] : limit];
}

/** @param {Query} query */
export function accessView(query) {
  const shown = KINDS.find(({ kind }) => kind === (query.kind ?? "users"));
  if (!shown) return null;
  /** @type {import("../core/live.js").Live<Listing>} */
  const listing = live("access", { ...query, kind: shown.kind }, 5000);
  /** @type {[string, string, boolean][]} */
  const links = KINDS.map(({ kind, label }) => [
    label,
    address("access", { kind }),
    kind === shown.kind,
  ]);
  const rows = (/** @type {Listing} */ list) =>
    table(
      Object.fromEntries(shown.titles.entries()),
      list.rows.map((row) => [row.join(" "), ...(shown.kind === "quotas" ? quota(row) : row)]),
      list.refusal ?? (query.filter ? "Nothing matches the filter." : shown.none),
    );
  return [
    heading(
      "Access",
      "To make changes, use the commands minikafka users, minikafka acls and minikafka quotas.",
      filter("Filter", query),
    ),
    tabs(...links),
    loaded(listing, (list) => [h("section.card", null, rows(list)), pager(list)]),
  ];
}
