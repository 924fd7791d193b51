// A form in front of the page. Every change to the cluster passes one.

import { h, patch } from "../core/dom.js";
import { refresh } from "../core/live.js";
import { messageOf } from "../core/server.js";
import { button } from "./controls.js";
import { notice } from "./panels.js";

/**
 * @typedef {object} Form
 * @property {string} title
 * @property {(values: Query) => import("../core/dom.js").Child} body drawn again at each input
 * @property {string} action the label of the button that submits
 * @property {(values: Query) => Promise<unknown>} submit what it throws is shown in the form
 * @property {boolean} [destroys]
 */

/** @param {Form} form */
export function openForm({ title, body, action, submit, destroys }) {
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
  }

  function draw() {
    const kind = { class: destroys ? "danger" : "primary", "aria-busy": String(isBusy) };
    const buttons = [button("Cancel", () => dialog.close()), h("button", kind, action)];
    const parts = [h("h2", null, title), body(values()), failure && notice("bad", failure)];
    patch(dialog, [h("form", { onsubmit, oninput: draw }, parts, h("footer.row", null, buttons))]);
  }

  dialog.ariaLabel = title;
  dialog.onclose = () => dialog.remove();
  draw();
  dialog.showModal();
}

/** Do something that needs no form, and tell if it fails. @param {Promise<unknown>} work */
export async function attempt(work) {
  try {
    await work;
  } catch (error) {
    const body = () => notice("bad", messageOf(error));
    openForm({ title: "That did not work", body, action: "Close", submit: async () => {} });
  }
}
