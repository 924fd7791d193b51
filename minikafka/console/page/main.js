// The console's entry point. It draws the navigation, applies the theme and shows the view that the
// URL selects.

import { address, here, viewKey } from "./core/address.js";
import { h } from "./core/dom.js";
import { patchKeepingFocus } from "./core/focus.js";
import { about, redraw, start } from "./core/live.js";
import { noteDrawn } from "./core/position.js";
import { keepToken } from "./core/server.js";
import { icon } from "./parts/icons.js";
import { outageBanner, sceneBanner } from "./parts/outage.js";
import { badge, heading } from "./parts/panels.js";
import { accessView } from "./views/access.js";
import { brokerView } from "./views/broker.js";
import { clusterView } from "./views/cluster.js";
import { configsView } from "./views/configs.js";
import { deadLettersView } from "./views/dead-letters.js";
import { groupView } from "./views/group.js";
import { groupsView } from "./views/groups.js";
import { recordView } from "./views/record.js";
import { recordsView } from "./views/records.js";
import { schemaView } from "./views/schema.js";
import { schemasView } from "./views/schemas.js";
import { topicView } from "./views/topic.js";
import { topicsView } from "./views/topics.js";
import { transactionsView } from "./views/transactions.js";
import { whatIfView } from "./views/what-if.js";

/** @typedef {(query: Query) => import("./core/dom.js").Child} View */

/**
 * The label and the views of each section. The navigation links to a section's first view.
 * @type {[string, Record<string, View>][]}
 */
const SECTIONS = [
  ["Cluster", { cluster: clusterView, broker: brokerView }],
  [
    "Topics",
    {
      topics: topicsView,
      topic: topicView,
      records: recordsView,
      record: recordView,
      configs: configsView,
      "dead-letters": deadLettersView,
    },
  ],
  ["Groups", { groups: groupsView, group: groupView }],
  ["Schemas", { schemas: schemasView, schema: schemaView }],
  ["Transactions", { transactions: transactionsView }],
  ["Access", { access: accessView }],
  ["What if", { "what-if": whatIfView }],
];

const root = /** @type {HTMLElement} */ (document.getElementById("console"));
let shown = "";
/** The text of the pagination link that had the focus before its list began to load. */
let pagerLink = "";

function draw() {
  const { view, query } = here();
  const [label, views] = SECTIONS.find(([, each]) => Object.hasOwn(each, view)) ?? [];
  const subject = query.name ?? query.id;
  const content = views?.[view]?.(query) ?? heading("Not found", "There is no such page.");
  const key = viewKey();
  document.title = [subject, label, "minikafka"].filter(Boolean).join(" · ");
  const focused = document.activeElement;
  if (!focused?.matches("main")) pagerLink = focused?.closest(".pager a")?.textContent ?? "";
  const main = h("main", { key, tabindex: -1 }, sceneBanner(), outageBanner(), content);
  patchKeepingFocus(root, [sidebar(label), main]);
  if (shown && shown !== key) {
    scrollTo(0, 0);
    root.querySelector("main")?.focus({ preventScroll: true });
    pagerLink = "";
  }
  if (pagerLink) focusPager();
  shown = key;
  noteDrawn(view);
}

/** Return the focus to the pagination link, or keep it in the view while that link is absent. */
function focusPager() {
  const links = [...root.querySelectorAll(".pager a[href]")];
  const target = links.find((each) => each.textContent === pagerLink) ?? root.querySelector("main");
  if (target instanceof HTMLElement) target.focus({ preventScroll: true });
  if (target?.matches("a")) pagerLink = "";
}

/** @param {string | undefined} current */
function sidebar(current) {
  const links = SECTIONS.map(([label, views]) => {
    const [view = ""] = Object.keys(views);
    const state = { href: address(view), "aria-current": label === current && "page" };
    return h("a", state, icon(view), label);
  });
  const toggle = {
    onclick: switchTheme,
    "aria-label": "Switch between the light and the dark theme",
  };
  return h(
    "header.sidebar",
    null,
    h("a.brand", { href: address("cluster") }, h("img", { src: "icon.svg", alt: "" }), "minikafka"),
    h("nav", { "aria-label": "Sections" }, links),
    h(
      "div.foot",
      null,
      about()?.readOnly ? badge("plain", "read-only") : h("span.muted", null, about()?.version),
      h("button.quiet", toggle, icon("theme")),
    ),
  );
}

function switchTheme() {
  const { dataset } = document.documentElement;
  const usual = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  dataset.theme = (dataset.theme || usual) === "dark" ? "light" : "dark";
  localStorage.setItem("theme", dataset.theme === usual ? "" : dataset.theme);
}

document.documentElement.dataset.theme = localStorage.getItem("theme") ?? "";
addEventListener("hashchange", () => {
  keepToken();
  redraw();
});
addEventListener("keydown", (event) => {
  const search = root.querySelector("input[type=search]");
  const isTyping = document.activeElement?.matches("input, textarea, select");
  if (event.key !== "/" || isTyping || !(search instanceof HTMLElement)) return;
  event.preventDefault();
  search.focus();
});
keepToken();
start(draw);
