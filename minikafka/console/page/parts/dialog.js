// Modal form dialogs. The user confirms changes to topics, records and groups in such a dialog.

import { h, patch } from "../core/dom.js";
import { refresh } from "../core/live.js";
import { messageOf } from "../core/server.js";
import { button } from "./controls.js";
import { notice } from "./panels.js";

/**
 * @typedef {object} Form
 * @property {string} title
 * @property {(values: Query, redraw: () => void) => import("../core/dom.js").Child} body redrawn on
 *   each input
 * @property {string} action the label of the button that submits, or empty for no such button
 * @property {(values: Query) => Promise<unknown>} submit may throw an error to show
 * @property {boolean} [destroys]
 * @property {boolean} [isWide]
 * @property {boolean} [staysOpen] whether the form shows its result instead of closing
 */

/** Open a form, and return a function that redraws it. @param {Form} form */
export function openForm({ title, body, action, submit, destroys, isWide, staysOpen }) {
  const dialog = document.body.appendChild(document.createElement("dialog"));
  let failure = "";
  let isBusy = false;

  const values = () => {
    const entries = new FormData(dialog.querySelector("form") ?? undefined);
    return /** @type {Query} */ (Object.fromEntries(entries));
  };

  /** @param {Event} event */
  async function onsubmit(event) {
    event.preventDefault();
    if (isBusy) return;
    isBusy = true;
    failure = "";
    draw();
    try {
      await submit(values());
      if (!staysOpen) dialog.close();
      refresh();
    } catch (error) {
      failure = messageOf(error);
    }
    isBusy = false;
    draw();
    [...dialog.querySelectorAll(".notice")].at(-1)?.scrollIntoView({ block: "center" });
  }

  function draw() {
    const kind = { class: destroys ? "danger" : "primary", "aria-busy": String(isBusy) };
    const close = button(action && !staysOpen ? "Cancel" : "Close", () => dialog.close());
    const buttons = [close, action && h("button", kind, action)];
    const parts = [h("h2", null, title), body(values(), draw), failure && notice("bad", failure)];
    // A click may have sorted a table.
    const events = { onsubmit, oninput: draw, onclick: draw };
    patch(dialog, [h("form", events, parts, h("footer.row", null, buttons))]);
  }

  dialog.classList.toggle("wide", Boolean(isWide));
  dialog.ariaLabel = title;
  dialog.onclose = () => dialog.remove();
  draw();
  dialog.showModal();
  return draw;
}

/** Show a dialog that can only be closed. @param {string} title @param {Form["body"]} body */
export function report(title, body) {
  openForm({ title, body, action: "", submit: async () => {} });
}

/**
 * Run an action that needs no form, and show a dialog if the action fails.
 * @param {Promise<unknown>} work
 */
export async function attempt(work) {
  try {
    await work;
  } catch (error) {
    report("The action failed", () => notice("bad", messageOf(error)));
  }
}
