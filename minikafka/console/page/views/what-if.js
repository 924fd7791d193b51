// The What if view, which injects failures into a test cluster in guided scenes or in free play.

import { address } from "../core/address.js";
import { h } from "../core/dom.js";
import { about, live, mayChange, refresh } from "../core/live.js";
import { post } from "../core/server.js";
import { button } from "../parts/controls.js";
import { attempt } from "../parts/dialog.js";
import { badge, card, heading, loaded, notice } from "../parts/panels.js";
import { clients, handovers, nodes, partitions } from "../parts/stage.js";
import { timeline } from "../parts/timeline.js";

const FREE_PLAY = "free-play";
const FAULTS = { stop: "Stop", kill: "Kill", pause: "Pause", cut: "Cut off" };
const PURPOSE = "Inject failures into a real cluster and see how Kafka responds.";

/** @param {string} path @param {object} [body] */
function act(path, body = {}) {
  return attempt(post(`what-if/${path}`, body).then(refresh));
}

/** @param {Query} query */
export function whatIfView({ name }) {
  if (!about()?.whatIf) return [heading("What if", PURPOSE), about() && unavailable()];
  const state = /** @type {import("../core/live.js").Live<WhatIf>} */ (live("what-if", {}, 400));
  return loaded(state, (value) => {
    const scene = value.scenes.find((each) => each.name === name);
    if (!scene) return sceneList(value);
    return value.playing?.name === scene.name ? play(value.playing) : introduction(scene, value);
  });
}

function unavailable() {
  const command = h("b", null, "minikafka up --faults --console");
  return notice("info", "This page needs a disposable test cluster. Start one with ", command);
}

/** @param {WhatIf} state */
function sceneList({ scenes, playing }) {
  const entries = scenes.map(({ name, title, summary }, index) =>
    h(
      "a.scene",
      { href: address("what-if", { name }) },
      h("small.muted", null, name === FREE_PLAY ? "Unguided" : `Scene ${index + 1}`),
      h("h2", null, title),
      h("p.muted", null, summary),
      playing?.name === name && badge("info", "running"),
    ),
  );
  return [heading("What if", PURPOSE), h("div.scenes", { key: "scenes" }, entries)];
}

/** @param {SceneEntry} scene @param {WhatIf} state */
function introduction({ name, title, summary, brokers, terms }, state) {
  const command = `minikafka up --faults --console --brokers ${brokers}`;
  const begin = button("Start", () => act("begin", { name }), { class: "primary" });
  const obstacle =
    (state.brokers < brokers &&
      `This scene needs ${brokers} brokers. Start a cluster with: ${command}`) ||
    (!mayChange() && "This console is read-only.");
  const promise = "The scene runs on real servers on your machine and cleans up afterwards.";
  return [
    heading(title, null, h("a.button", { href: address("what-if") }, "All scenes")),
    h(
      "section.card.story",
      { key: "story" },
      h("p.lead", null, summary),
      h("p.muted", null, promise),
      obstacle ? notice("info", obstacle) : h("footer.row", null, begin),
      glossary("Terms used in this scene's diagram", terms),
    ),
  ];
}

/** @param {string} title @param {Terms} terms */
function glossary(title, terms) {
  const entries = terms.map(([term, meaning]) =>
    h("div", { key: term }, h("dt", null, term), " ", h("dd", null, meaning)),
  );
  const caption = h("small.muted", null, title);
  return terms.length > 0 && h("aside.terms", null, caption, h("dl", null, entries));
}

/** @param {Playing} playing */
function play(playing) {
  const { picture, step } = playing;
  const leave = async () => {
    await act("end");
    location.hash = address("what-if");
  };
  const caption = badge("plain", step?.isStill ? "snapshot, not live" : "live");
  const happened = timeline(playing.timeline, "Nothing has changed yet.");
  const controls = (/** @type {number} */ node) =>
    playing.name === FREE_PLAY && faultButtons(node, playing);
  const explanations = [story(playing, leave), card("What happened, and why", null, happened)];
  const seen = picture && [partitions(picture, caption), handovers(picture), clients(picture)];
  // The style sheet hides each label in the diagram until its term has been explained.
  const known = playing.known.map((term) => term.toLowerCase().replaceAll(" ", "-")).join(" ");
  return h(
    "div.stack.stage",
    { "data-known": known },
    heading(playing.title, null, button("End the scene and clean up", leave)),
    picture && nodes(picture, controls),
    h(
      "div.columns.play",
      { key: "play" },
      h("div.stack", null, explanations),
      h("div.stack", null, seen),
    ),
  );
}

/** @param {number} node @param {Playing} playing */
function faultButtons(node, { picture }) {
  if (picture?.faults[node]) {
    return h(
      "div.row",
      null,
      button("Restore", () => act("heal", { node })),
    );
  }
  const buttons = Object.entries(FAULTS).map(([fault, label]) =>
    button(label, () => act("fault", { node, fault }), { "aria-label": `${label} broker ${node}` }),
  );
  return h("div.row", null, buttons);
}

/** @param {Playing} playing @param {() => unknown} leave */
function story({ name, step, isBusy, failure, answer }, leave) {
  if (failure) return notice("bad", failure);
  if (!step) return h("section.card.story", null, h("p.muted", null, "Preparing the scene…"));
  const go = () => isBusy || (step.next ? act("next", { after: step.number }) : leave());
  const state = { class: "primary", "aria-busy": String(isBusy) };
  const isGuided = name !== FREE_PLAY;
  return h(
    "section.card.story",
    { "aria-live": "polite" },
    isGuided && h("small.muted", null, `Step ${step.number}`),
    glossary("New terms", step.terms),
    h("h2", null, step.title),
    h("p.lead", null, step.text),
    !step.next && h("p.muted", null, `For measurements and details, see ${answer}`),
    isGuided &&
      h("footer.row", null, button(isBusy ? "Running…" : (step.next ?? "Finish"), go, state)),
  );
}
