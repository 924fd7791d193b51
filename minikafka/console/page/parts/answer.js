// A measured answer from the manual, with its sequence diagrams.

import { h } from "../core/dom.js";

/** @param {string} title @param {Message[]} messages */
function sequenceDiagram(title, messages) {
  const names = messages.flatMap(({ sender, receiver }) => [sender, receiver]);
  const parties = [...new Set(names)].filter(Boolean).sort();
  const rows = messages.map(({ ms, sender, receiver, message }) => {
    const [from, to] = [parties.indexOf(sender), parties.indexOf(receiver || sender)];
    const props = {
      class: from === to ? "remark" : from < to ? "rightward" : "leftward",
      title: receiver ? `from ${sender} to ${receiver}` : sender,
      "--first": Math.min(from, to),
      "--span": Math.abs(to - from),
    };
    return h(
      "li",
      null,
      h("small", null, `${ms.toFixed(1)} ms`),
      h("div", null, h("p", props, message)),
    );
  });
  return h(
    "figure.sequence",
    { "--parties": parties.length },
    h("figcaption", null, title),
    h(
      "header",
      null,
      parties.map((name) => h("b", null, name)),
    ),
    h("ol", null, rows),
  );
}

/** @param {Answer} answer */
export function answerCard({ question, summary, blocks }) {
  const parts = blocks.map((block) =>
    typeof block === "string" ? h("p", null, block) : sequenceDiagram(block.title, block.messages),
  );
  const top = [h("h2", null, question), h("p.lead", null, summary)];
  return h("section.card.story", { key: "answer" }, top, parts);
}
