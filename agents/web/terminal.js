// A shell in a job's container, drawn by the xterm.js that is installed on the web server.

import {asProblem, downloadAddress, installedFile, path} from "./api.js";
import {h, redraw} from "./dom.js";
import {sentence} from "./format.js";
import {keep} from "./live.js";
import {button, card, notice} from "./parts.js";

// Output that comes faster than it can be drawn loses its oldest part.
const [backlogLimit, frameLimit] = [1 << 20, 32 << 10];
const [inputLimit, scrollBarWidth] = [64 << 10, 18];

/** @typedef {Record<string, (module: object, exports: object, require: (name: string) => any) => void>} Modules */

/**
 * Runs a CommonJS module, and those that it requires.
 * @param {Modules} modules
 * @param {string} file
 * @param {Record<string, {exports: any}>} started
 */
function run(modules, file, started = {}) {
  if (!started[file]) {
    const module = {exports: {}};
    started[file] = module;
    modules[file].call(module.exports, module, module.exports, (name) =>
      run(modules, new URL(`${name}.js`, `file://${file}`).pathname, started),
    );
  }
  return started[file].exports;
}

/** Returns a function that makes a terminal, with xterm.js 3 (Debian 12) or 5 (Debian 13). */
async function loadXterm() {
  const styles = new CSSStyleSheet();
  styles.replaceSync(await installedFile("xterm/xterm.css"));
  document.adoptedStyleSheets = [styles];
  /** @type {Modules} */
  const modules = (await import(new URL("xterm/modules.js", document.baseURI).href)).default;
  const xterm = run(modules, "/xterm/xterm.js");
  const addon = "/xterm-addon-canvas/xterm-addon-canvas.js";
  const {CanvasAddon} = addon in modules ? run(modules, addon) : {CanvasAddon: undefined};
  return () => {
    const fontFamily = getComputedStyle(document.body).getPropertyValue("--mono");
    const terminal = new (xterm.Terminal ?? xterm)({fontFamily, fontSize: 13, scrollback: 5000});
    // Version 5 would otherwise add inline styles, which the content security policy forbids. With `loadAddon` it
    // would do so when it is disposed of.
    if (CanvasAddon) new CanvasAddon().activate(terminal);
    return terminal;
  };
}

/**
 * xterm.js 3 reads only keys and compositions, but phone keyboards and dead keys also insert text directly.
 * @param {any} terminal
 * @param {(text: string) => void} type
 */
function passInsertedText(terminal, type) {
  /** @type {HTMLTextAreaElement} */
  const field = terminal.textarea;
  // A key that xterm.js has sent must not arrive again as inserted text.
  terminal.on("keypress", (/** @type {string} */ _, /** @type {Event} */ event) => event.preventDefault());
  // xterm.js reads a composition one task after its end, together with the text that has followed it.
  let isCompositionPending = false;
  field.addEventListener("compositionend", () => {
    isCompositionPending = true;
    setTimeout(() => {
      isCompositionPending = false;
    });
  });
  field.addEventListener("beforeinput", (event) => {
    if (event.inputType !== "insertText" || !event.data || event.isComposing || isCompositionPending) return;
    event.preventDefault();
    type(event.data);
  });
}

/** @type {(() => any) | undefined} */
let makeTerminal;

/**
 * Connects a new terminal in `box` to a shell, and returns why that has ended.
 * @param {HTMLElement} box
 * @param {string} address
 * @param {AbortSignal} signal
 * @returns {Promise<string>}
 */
async function connect(box, address, signal) {
  makeTerminal ??= await loadXterm();
  // xterm.js measures its box, which is in the document once the page has been drawn.
  await new Promise(requestAnimationFrame);
  if (signal.aborted) return "";
  const terminal = makeTerminal();
  terminal.open(box);
  terminal.attachCustomKeyEventHandler(
    (/** @type {KeyboardEvent} */ event) => !(event.key === "Tab" && event.shiftKey),
  );
  terminal.focus();
  const socket = new WebSocket(new URL(address, document.baseURI).href.replace(/^http/, "ws"));
  socket.binaryType = "arraybuffer";
  /** @param {string | Uint8Array} data */
  const send = (data) => socket.readyState === WebSocket.OPEN && socket.send(data);

  const screen = /** @type {HTMLElement} */ (box.querySelector(".xterm-screen"));
  const [cellWidth, cellHeight] = [screen.offsetWidth / terminal.cols, screen.offsetHeight / terminal.rows];
  const fit = () => {
    if (!cellWidth || !cellHeight || !box.isConnected) return;
    const columns = Math.max(2, Math.floor((box.clientWidth - scrollBarWidth) / cellWidth));
    terminal.resize(columns, Math.max(1, Math.floor(box.clientHeight / cellHeight)));
    send(`${terminal.rows} ${terminal.cols}`);
  };
  const observer = new ResizeObserver(fit);
  observer.observe(box);
  socket.onopen = fit;

  /** @param {string} text */
  const type = (text) => {
    const data = new TextEncoder().encode(text);
    for (let start = 0; start < data.length; start += inputLimit) send(data.subarray(start, start + inputLimit));
  };
  if (terminal.onData) terminal.onData(type);
  else {
    terminal.on("data", type);
    passInsertedText(terminal, type);
  }

  const decoder = new TextDecoder();
  let backlog = "";
  let ending = "The connection was lost. A reverse proxy must pass WebSockets on.";
  const draw = () => {
    if (signal.aborted) return;
    terminal.write(backlog.slice(0, frameLimit));
    backlog = backlog.slice(frameLimit);
    if (backlog) requestAnimationFrame(draw);
  };
  socket.onmessage = ({data}) => {
    if (typeof data === "string") ending = data;
    else {
      const wasIdle = !backlog;
      backlog = (backlog + decoder.decode(data, {stream: true})).slice(-backlogLimit);
      if (wasIdle) requestAnimationFrame(draw);
    }
  };
  signal.addEventListener("abort", () => {
    socket.close();
    observer.disconnect();
    terminal.dispose();
  });
  await new Promise((resolve) => socket.addEventListener("close", resolve));
  return ending;
}

/**
 * The shell ends when the card is no longer shown.
 * @param {string | undefined} job
 * @param {string | undefined} container
 * @param {Child} chooser
 */
export function terminalCard(job, container, chooser) {
  const attempts = keep(`terminals ${job}`, () => ({count: 0}));
  const shell = keep(`terminal ${job} ${container} ${attempts.count}`, (signal) => {
    const state = {box: document.createElement("div"), ending: ""};
    connect(state.box, downloadAddress(path`jobs/${job}/terminal`, {container}), signal)
      .catch((error) => asProblem(error).message)
      .then((ending) => Object.assign(state, {ending}))
      .then(redraw);
    return state;
  });
  const again = button("New shell", () => {
    attempts.count++;
    redraw();
  });
  return card(
    "Terminal",
    [
      chooser,
      h("div.padded", {role: "alert"}, shell.ending && notice("notice", sentence(shell.ending))),
      h("div.shell", {mount: shell.box}),
      h("footer.muted", null, "The shell ends when you leave this view. Shift+Tab moves the focus out of it."),
    ],
    shell.ending && again,
  );
}
