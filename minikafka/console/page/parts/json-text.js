// Colours and folds the JSON that the server has indented. The text is never parsed into values,
// because that would round large numbers and merge repeated names. It may also be truncated.

import { h } from "../core/dom.js";

/** @typedef {import("../core/dom.js").Child} Child */
/** @typedef {(steps: string[], literal: string) => Child} FieldActions */

const TOKEN = /("(?:[^"\\]|\\.)*"?)(:?)|[-\w.+]+|[^-"\w.+]+/gs;
const LINE = /^ *(?:("(?:[^"\\]|\\.)*"): )?(.*?),?$/s;
const FIELDS_WITH_ACTIONS = 200;

/** Colour JSON text. @param {string} text @returns {Child[]} */
export function coloured(text) {
  return [...text.matchAll(TOKEN)].map(([token, string, colon]) => {
    if (string) return [h(colon ? "span.name" : "span.string", null, string), colon];
    if (/^(true|false|null)$/.test(token)) return h("span.constant", null, token);
    return /^[-\w]/.test(token) ? h("span.numeral", null, token) : token;
  });
}

/** Colour indented JSON on a single line. @param {string} text */
export function jsonLine(text) {
  return coloured(text.replace(/,\n */g, ", ").replace(/\n */g, ""));
}

/**
 * Show indented JSON with a fold for each object and array.
 * @param {string} text
 * @param {FieldActions} [actions] returns the buttons for a field, given its quoted names
 * @returns {Child[]}
 */
export function jsonTree(text, actions) {
  const lines = text.split("\n");
  let next = 0;
  let fieldCount = 0;

  /** @param {string[]} parents @returns {Child} */
  function member(parents) {
    const line = lines[next++] ?? "";
    const [, name, literal = ""] = LINE.exec(line) ?? [];
    const steps = name ? [...parents, name] : parents;
    if (literal !== "{" && literal !== "[") {
      // The last line of a truncated text may be incomplete.
      const isWhole = next < lines.length || lines.length === 1;
      const isField = isWhole && !/^[[{]/.test(literal) && fieldCount++ < FIELDS_WITH_ACTIONS;
      return row("div.line", line, isField ? actions?.(steps, literal) : null);
    }
    /** @type {Child[]} */
    const members = [];
    while (next < lines.length && !/^ *[\]}]/.test(lines[next] ?? "")) members.push(member(steps));
    const end = lines[next++] ?? "";
    const noun = literal === "{" ? "field" : "item";
    const folded = h("span.folded", {
      "data-count": `${members.length} ${noun}${members.length === 1 ? "" : "s"}`,
      "data-end": end.trim(),
    });
    const last = end && row("div.line", end, null);
    return h("details", { open: true }, row("summary.line", line, folded), members, last);
  }

  return [member([])];
}

/** @param {string} selector @param {string} line @param {Child} after */
function row(selector, line, after) {
  const indent = line.length - line.trimStart().length;
  return h(selector, { "--indent": indent }, coloured(line), after);
}
