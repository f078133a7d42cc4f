// godwit-web adds this to the pages of workspaces. It reports the user's input, and says when the workspace sleeps.

const notice = document.createElement("dialog");
let hasInput = false;

/** @param {Event} event */
function noteInput(event) {
  hasInput ||= event.isTrusted;
}

for (const name of ["keydown", "pointerdown", "pointermove", "wheel"]) {
  addEventListener(name, noteInput, {capture: true, passive: true});
}

/**
 * Wakes it first, so that a user who declines the reload can save what only the browser has.
 * @param {HTMLButtonElement} button
 */
async function resume(button) {
  button.textContent = "Resuming…";
  await fetch("/.godwit/wake", {method: "POST"}).catch(() => {});
  location.reload();
}

/** @param {string} text */
function offerResume(text) {
  // Escape closes it, so that what the page shows can still be read and copied.
  if (notice.isConnected) return;
  const button = Object.assign(document.createElement("button"), {textContent: "Resume"});
  // The program's own dialogs may swallow clicks outside of them.
  addEventListener("click", (event) => event.target === button && resume(button), {capture: true});
  notice.replaceChildren(Object.assign(document.createElement("p"), {textContent: text}), button);
  notice.ariaLabel = "Godwit";
  // It covers the program's own complaints about the lost connection.
  notice.style.cssText = `inset: 0; width: auto; height: auto; max-width: none; max-height: none; margin: 0;
    border: 0; padding-top: 35vh; text-align: center; font: 18px system-ui`;
  button.style.cssText = "font: inherit; padding: 0.4em 1.2em";
  document.body.append(notice);
  notice.showModal();
}

async function report() {
  const method = hasInput ? "POST" : "GET";
  hasInput = false;
  const response = await fetch("/.godwit/state", {method});
  const state = await response.text();
  if (response.status === 401) offerResume("Your session has ended.");
  else if (state === "asleep") offerResume("This workspace is asleep. It resumes as you left it.");
  else if (state === "running") {
    notice.close();
    notice.remove();
  }
}

/** @param {number} count */
async function tick(count) {
  if (hasInput || (!document.hidden && count % 3 === 0)) await report().catch(() => {});
  setTimeout(tick, 2000, count + 1);
}

setTimeout(tick, 2000, 1);

export {};
