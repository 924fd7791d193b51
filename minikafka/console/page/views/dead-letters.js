// The list of the dead letters in a topic, and the forms for sending them back.

import { address, changed, encode } from "../core/address.js";
import { h } from "../core/dom.js";
import { count, moment, plural } from "../core/format.js";
import { live, mayChangeTopic, redraw, refresh, repeated } from "../core/live.js";
import { get, post } from "../core/server.js";
import { button, entered, enteredQuery, field } from "../parts/controls.js";
import { openForm, report } from "../parts/dialog.js";
import { figure } from "../parts/figures.js";
import { tally } from "../parts/outage.js";
import { empty, groupLink, loaded, notice, table } from "../parts/panels.js";
import { content } from "../parts/record-content.js";
import { overrideBoxes, overrides } from "../parts/record-form.js";
import { sortedAs } from "../parts/sorting.js";
import { topicFrame } from "../parts/topic-frame.js";

/** @typedef {import("../core/dom.js").Child} Child */

const CRITERIA = { cause: "Cause contains", origin: "Original topic", group: "Group" };
const LIKELY_NAME = /dead|dlq|dlt/i;
/** The positions that are ticked on any page of the list that `key` identifies. */
let ticked = { key: "", topicId: "", places: /** @type {Set<string>} */ (new Set()) };

/** @param {Query} query */
export function deadLettersView(query) {
  const key = `dead-letters${encode(query)}`;
  const listKey = encode({ ...query, cursor: null });
  if (ticked.key !== listKey) ticked = { ...ticked, key: listKey, places: new Set() };
  // The previous list stays while the next one loads, because a click on its buttons may have begun.
  const subject = `dead-letters ${query.name}`;
  /** @type {import("../core/live.js").Live<DeadLetterPage>} */
  const page = repeated(key, subject, Infinity, (signal) => read(query, signal));
  const fields = Object.entries(CRITERIA).map(([name, label]) => {
    const onchange = (/** @type {Event} */ event) => {
      location.hash = changed({ [name]: entered(event).trim() || null, cursor: null });
    };
    const type = name === "cause" ? "search" : "text";
    return field(label, h("input", { type, value: query[name] ?? "", onchange }));
  });
  return [
    topicFrame(query.name ?? ""),
    h("div.toolbar.criteria", { key: "criteria" }, fields),
    loaded(page, (value) => [list(value, query), pager(value, query)]),
  ];
}

/**
 * Read a page, and untick the dead letters that it shows to be gone.
 * @param {Query} query @param {AbortSignal} signal
 */
async function read(query, signal) {
  /** @type {DeadLetterPage} */
  const page = await get("dead-letters", query, signal);
  signal.throwIfAborted();
  if (ticked.topicId !== page.topicId) ticked.places.clear();
  ticked.topicId = page.topicId;
  const listed = new Set(page.rows.map(({ partition, offset }) => `${partition}:${offset}`));
  for (const place of page.missing.length ? [] : ticked.places) {
    const isElsewhere = precedes(place, query.cursor) || (page.next && !precedes(place, page.next));
    if (!isElsewhere && !listed.has(place)) ticked.places.delete(place);
  }
  return page;
}

/** Compare positions such as `0:17`. @param {string} place @param {string} [other] */
function precedes(place, other = "0:0") {
  return place.localeCompare(other, "en", { numeric: true }) < 0;
}

/** @param {DeadLetterPage} page @param {Query} query */
function list(page, query) {
  const { name = "", cause, origin, group, cursor } = query;
  const mayResend = mayChangeTopic(name) && (page.rows.length > 0 || Boolean(cursor));
  const isFiltered = Boolean(cause || origin || group);
  const places = [...ticked.places];
  const { topicId } = page;
  const some = () => resendForm({ name, topicId, places: places.join() });
  const clear = () => {
    ticked.places.clear();
    redraw();
  };
  const all = () => {
    const { cause, origin, group } = enteredQuery();
    resendForm({ name, topicId, cause, origin, group });
  };
  const actions = [
    button("Refresh", refresh, { class: "quiet small" }),
    mayResend && [
      button("Resend selected", some, { class: "small", disabled: !places.length }),
      button(isFiltered ? "Resend all matches" : "Resend all", all, { class: "small" }),
    ],
  ];
  const total = page.rows.length || (page.missing.length ? null : 0);
  const status = [
    h("b", null, tally({ ...page, total }, "dead letter"), page.next && " on this page"),
    page.others > 0 && h("span.muted", null, `${plural(page.others, "other record")} skipped`),
    places.length > 0 && h("span.muted", null, `${count(places.length)} selected`),
    places.length > 0 && button("Clear selection", clear, { class: "quiet small" }),
  ];
  const top = h("header", null, h("div.row", null, status), h("div.row", null, actions));
  const titles = ["Position", "Cause", "Original record", "Key", "Group", "#Attempts", "Time"];
  const rows = page.rows.map((letter) => row(name, letter, mayResend));
  const body = rows.length ? table(titles, rows, "") : whyEmpty(page, name, isFiltered);
  return h("section.card.letters-list", { key: "letters" }, top, body);
}

/**
 * @param {string} name @param {DeadLetter} letter @param {boolean} mayResend
 * @returns {[string, ...Child[]]}
 */
function row(name, letter, mayResend) {
  const { partition, offset, origin, timestamp } = letter;
  const place = `${partition}:${offset}`;
  const onchange = () => {
    if (!ticked.places.delete(place)) ticked.places.add(place);
    redraw();
  };
  const box = { type: "checkbox", checked: ticked.places.has(place), onchange };
  const link = h("a", { href: address("record", { name, partition, offset }) }, place);
  const isLocated = origin.partition !== null && origin.offset !== null;
  const where = `${origin.name}-${origin.partition}@${origin.offset}`;
  return [
    place,
    h(
      "div.check",
      null,
      mayResend && h("input", { ...box, "aria-label": `Select ${place}` }),
      link,
    ),
    letter.cause ?? h("span.muted", null, "not recorded"),
    isLocated ? h("a", { href: address("record", origin) }, where) : origin.name,
    keyCell(letter),
    letter.group !== null && groupLink(letter.group),
    figure(letter.attempts),
    sortedAs(timestamp, h("time", null, moment(timestamp))),
  ];
}

/** @param {DeadLetter} letter */
function keyCell({ key, hasContent }) {
  return hasContent ? content(key) : h("span.muted", null, "not copied");
}

/** @param {DeadLetterPage} page @param {string} name @param {boolean} isFiltered */
function whyEmpty({ next, missing }, name, isFiltered) {
  if (missing.length) return empty("No dead letters are in the records that could be read.");
  if (isFiltered) return empty(`No dead letter ${next ? "on this page " : ""}matches.`);
  // A user may look for a topic's dead letters in the topic itself.
  const similar = /** @type {TopicList | null} */ (live("topics", { filter: name }, 30_000).value);
  const links = (similar?.rows ?? [])
    .filter((topic) => LIKELY_NAME.test(topic.name.replace(name, "")))
    .map(({ name }) => [" ", h("a", { href: address("dead-letters", { name }) }, name)]);
  return empty(
    next ? "These records are not dead letters." : "This topic holds no dead letters.",
    " Records that consumers fail to process are stored in a topic of their own.",
    links.length > 0 && [" Try", links, "."],
  );
}

/** @param {DeadLetterPage} page @param {Query} query */
function pager({ next }, { cursor }) {
  if (!next && !cursor) return null;
  return h(
    "nav.pager",
    { "aria-label": "Pages" },
    h("a.button", { href: cursor && changed({ cursor: null }) }, "First page"),
    h("a.button", { href: next && changed({ cursor: next }) }, "Next page"),
  );
}

/** Say which dead letters a resend includes. @param {Changes} choice */
function scope(choice) {
  const given = Object.entries(CRITERIA).filter(([name]) => choice[name]);
  const criteria = given.map(([name, label]) => `${label}: “${choice[name]}”`).join(", ");
  const all = criteria ? `Only the matches are resent. ${criteria}.` : "No filter applies.";
  return h("p", null, choice.places ? "Only the selected dead letters are resent." : all);
}

/** @param {Changes} choice */
function resendForm(choice) {
  const target = h("input", { name: "to", placeholder: "each record's original topic" });
  const hint = "Every group that reads the topic receives the records again.";
  openForm({
    title: `Resend dead letters from ${choice.name}`,
    body: () => [scope(choice), field("Target topic", target, hint)],
    action: "Preview the resend",
    onlyReads: true,
    submit: ({ to }) => post("dead-letters/plan", { ...choice, to }),
    next: (/** @type {ResendPlan} */ plan, { to }) => {
      const confirmed = [...plan.topics.map(([name]) => name), ...plan.readsFrom].join();
      confirm({ ...choice, to, before: plan.before, confirmed }, plan);
    },
  });
}

/** @param {Changes} choice @param {ResendPlan} plan */
function confirm(choice, plan) {
  /** @type {[number, string, string][]} */
  const reasons = [
    [plan.duplicates, "dead letter", "that only repeated another one"],
    [plan.withoutOrigin, "record", "without dead-letter headers"],
    [plan.withoutContent, "dead letter", "without the original key and value"],
    [plan.withoutOriginal, "dead letter", "whose original record cannot be read"],
    [plan.undeliverable, "dead letter", "for a topic that is missing or unavailable"],
  ];
  const skipped = reasons.map(
    ([number, noun, why]) => number > 0 && h("p", null, `Skipping ${plural(number, noun)} ${why}.`),
  );
  const gaps = plan.missing.length > 0 && notice("warn", "Not included: ", plan.missing.join(" "));
  if (!plan.total) {
    return report(`There is nothing to resend from ${choice.name}`, () => [skipped, gaps]);
  }
  const warning =
    `The dead letters stay in ${choice.name}, so resending them again would duplicate the ` +
    "records. Closing this browser tab stops the resend.";
  const copies =
    plan.withoutHeaders > 0 &&
    notice(
      "warn",
      `${plural(plan.withoutHeaders, "record")} will be sent without headers, because the ` +
        "original is gone and the broker's copy has none.",
    );
  const reads =
    plan.readsFrom.length > 0 &&
    notice(
      "warn",
      `The original records are read from ${plan.readsFrom.join(", ")}. Any writer of ` +
        `${choice.name} can name a topic in a dead letter's headers.`,
    );
  const needed = { skipSchemaCheck: plan.schemaProblem, allowCompacted: plan.compactionWarning };
  const doubt = plan.schemaProblem || plan.schemaWarning;
  openForm({
    title: `${choice.name}: Resend ${plural(plan.total, "dead letter")}?`,
    body: (values, _, failure) => [
      [scope(choice), reads, byTopic(plan.topics), skipped, copies, gaps],
      doubt && notice("warn", doubt),
      plan.compactionWarning && notice("warn", `${plan.compactionWarning}.`),
      overrideBoxes(needed, values, failure),
      h("p.muted", null, warning),
    ],
    action: "Resend",
    submit: async (values) => {
      // The user may tick other dead letters before the response arrives.
      const { places } = ticked;
      const sent = [...places];
      const result = await post("dead-letters/resend", { ...choice, ...overrides(values) });
      for (const place of sent) places.delete(place);
      return result;
    },
    outcome: (result) => outcome(choice, result),
  });
}

/** @param {Changes} choice @param {ResendOutcome} result */
function outcome({ name }, { topics, total, rejected, failure, lastPosition, missing }) {
  const stopped =
    `The resend stopped ${lastPosition ? `after ${lastPosition}` : "at its start"}: ${failure}. ` +
    "Some later records may have been written too.";
  const body = () => [
    total > 0 && byTopic(topics),
    failure && notice("bad", stopped),
    rejected > 0 && notice("bad", `The brokers rejected ${plural(rejected, "record")}.`),
    missing.length > 0 && notice("warn", missing.join(" ")),
  ];
  return { title: `Resent ${plural(total, "dead letter")} from ${name}`, body };
}

/** @param {ResendPlan["topics"]} topics */
function byTopic(topics) {
  const rows = topics.map(
    ([name, n]) => /** @type {[string, ...Child[]]} */ ([name, name, count(n)]),
  );
  return table(["Topic", "#Records"], rows, "");
}
