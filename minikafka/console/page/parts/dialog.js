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
 * @property {string} action the label of the button that submits
 * @property {(values: Query) => Promise<unknown>} submit may throw an error to show
 * @property {boolean} [destroys]
 * @property {boolean} [isWide]
 */

/** Open a form, and return a function that redraws it. @param {Form} form */
export function openForm({ title, body, action, submit, destroys, isWide }) {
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
    draw();
    try {
      await submit(values());
      dialog.close();
      refresh();
    } catch (error) {
      failure = messageOf(error);
    }
    isBusy = false;
    draw();
    dialog.querySelector("[role=alert]")?.scrollIntoView({ block: "center" });
  }

  function draw() {
    const kind = { class: destroys ? "danger" : "primary", "aria-busy": String(isBusy) };
    const buttons = [button("Cancel", () => dialog.close()), h("button", kind, action)];
    const parts = [h("h2", null, title), body(values(), draw), failure && notice("bad", failure)];
    patch(dialog, [h("form", { onsubmit, oninput: draw }, parts, h("footer.row", null, buttons))]);
  }

  dialog.classList.toggle("wide", Boolean(isWide));
  dialog.ariaLabel = title;
  dialog.onclose = () => dialog.remove();
  draw();
  dialog.showModal();
  return draw;
}

/**
 * Run an action that needs no form, and show a dialog if the action fails.
 * @param {Promise<unknown>} work
 */
export async function attempt(work) {
  try {
    await work;
  } catch (error) {
    const body = () => notice("bad", messageOf(error));
    openForm({ title: "The action failed", body, action: "Close", submit: async () => {} });
  }
}
