// Questions before an action, and the reports of its result.

import {asProblem, send} from "./api.js";
import {byId, h, render} from "./dom.js";
import {message, sentence} from "./format.js";
import {refresh} from "./live.js";
import {button, input, notice} from "./parts.js";
import {address, viewName} from "./route.js";

const dialog = /** @type {HTMLDialogElement} */ (byId("dialog"));

export const nameField = {name: "name", label: "Name", required: true};

/**
 * Reports a result. A failure or warning stays until it is dismissed, or its view is left.
 * @param {string} text
 * @param {Tone} tone
 */
export function toast(text, tone = "good") {
  const element = document.createElement("div");
  render(element, [notice(tone, sentence(text)), button("Dismiss", () => element.remove(), "quiet")]);
  for (const other of toasts()) if (other.textContent === element.textContent) other.remove();
  byId("toasts").append(element);
  if (byId("toasts").childElementCount > 3) byId("toasts").firstChild?.remove();
  if (tone === "good") setTimeout(() => element.remove(), 8000);
  // An action may go to another view right after its report, which then belongs to that view.
  else queueMicrotask(() => Object.assign(element.dataset, {view: viewName()}));
}

const toasts = () => /** @type {HTMLElement[]} */ ([...byId("toasts").children]);

/** Removes the failures and warnings of other views. */
export function dropOldToasts() {
  for (const element of toasts()) if (element.dataset.view && element.dataset.view !== viewName()) element.remove();
}

/**
 * Runs an action, and reports the text that it returns or its failure.
 * @param {() => Promise<string | void>} action
 */
export async function attempt(action) {
  try {
    const result = await action();
    if (result) toast(result);
  } catch (error) {
    toast(asProblem(error).message, "bad");
  }
  refresh();
}

/**
 * Shows something until the user closes it.
 * @param {string} title
 * @param {Child} content
 */
export function show(title, content) {
  const footer = h("footer.actions", null, button("Close", closeDialog));
  open(h("div", null, h("h2", {id: "dialog-title"}, title), content, footer));
}

/** @param {Child} content */
function open(content) {
  closeDialog();
  render(dialog, content);
  dialog.showModal();
}

export function closeDialog() {
  dialog.close();
  dialog.replaceChildren();
}

// A dialog may have shown a secret.
dialog.onclose = () => dialog.open || dialog.replaceChildren();

/** @typedef {{title?: string, text?: string, fields?: Field[], verb?: string, danger?: boolean}} Question */

/**
 * Asks before it acts. A refusal is shown in the dialog, which keeps what was typed.
 * @param {Question} question
 * @param {(values: Record<string, string>) => Promise<string | void>} action
 */
export function ask({title, text, fields = [], verb, danger}, action) {
  /**
   * @param {boolean} isBusy
   * @param {string} [failure]
   * @returns {Tag}
   */
  const form = (isBusy, failure) =>
    h(
      "form",
      {onsubmit: (/** @type {SubmitEvent} */ event) => submit(event, isBusy)},
      h("h2", {id: "dialog-title"}, title),
      text && h("p.muted", null, message(text)),
      fields.map((field) => input(field)),
      h("div", {role: "alert"}, failure && notice("bad", sentence(failure))),
      h(
        "footer.actions",
        null,
        button("Close", closeDialog),
        h(
          "button.button.primary",
          {class: danger && "danger", "aria-disabled": `${isBusy}`},
          isBusy ? "Working…" : verb,
        ),
      ),
    );
  /**
   * @param {SubmitEvent} event
   * @param {boolean} isBusy
   */
  async function submit(event, isBusy) {
    event.preventDefault();
    if (isBusy) return;
    const element = /** @type {HTMLFormElement} */ (event.target);
    render(dialog, form(true));
    try {
      const result = await action(Object.fromEntries(/** @type {any} */ (new FormData(element))));
      if (element.isConnected) closeDialog();
      if (result) toast(result);
    } catch (error) {
      if (element.isConnected) render(dialog, form(false, asProblem(error).message));
      else toast(asProblem(error).message, "bad");
    }
    refresh();
  }
  open(form(false));
}

/**
 * A button that asks before it acts.
 * @param {string} label
 * @param {Question & {style?: string}} question
 * @param {(values: Record<string, string>) => Promise<string | void>} action
 */
export function askButton(label, question, action) {
  const {verb = label, danger, style} = question;
  return button(label, () => ask({title: label, ...question, verb}, action), style ?? (danger ? "danger" : ""));
}

/**
 * A button that acts at once.
 * @param {string} label
 * @param {() => Promise<string | void>} action
 */
export const actButton = (label, action, style = "") => button(label, () => attempt(action), style);

/**
 * A button that deletes a resource after a question. In the resource's own view, `list` is the view to go to then.
 * @param {string | undefined} what
 * @param {string} resource
 */
export const removeButton = (
  what,
  resource,
  result = `Removed ${what}.`,
  {verb = "Remove", text = "", list = ""} = {},
) =>
  askButton(verb, {title: `${verb} ${what}?`, text, danger: true, style: list ? "danger" : "quiet"}, async () => {
    await send("DELETE", resource);
    if (list) location.hash = address(list);
    return result;
  });
