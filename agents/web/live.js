// Keeps what the current view reads up to date. A view names its data while it is drawn; the rest is forgotten.

import {asProblem, get, mayView, queryText, session, stream} from "./api.js";
import {redraw} from "./dom.js";

/**
 * @typedef {object} Resource
 * @property {any} [data] The last answer, which is kept during an outage.
 * @property {Problem} [problem]
 * @property {string} address
 * @property {Freshness} freshness
 * @property {number} due When to read it again.
 * @property {boolean} [isLoading]
 */
/**
 * When to read again: on a change of one of `topics` (for jobs, only of `job`), and every so many `seconds`.
 * @typedef {{topics?: string[], job?: string, seconds?: number}} Freshness
 */

/** @type {Map<string, Resource>} */
const resources = new Map();
/** @type {Map<string, {state: any, end: AbortController}>} */
const tasks = new Map();
/** @type {Set<string>} */
const used = new Set();
let isInterrupted = false;

/**
 * The latest answer for `resource`.
 * @param {string} resource
 * @param {Query} query
 * @param {Freshness} freshness
 */
export function read(resource, query = {}, freshness = {}) {
  const address = resource + queryText(query);
  /** @type {Resource} */
  const entry = resources.get(address) ?? {address, freshness, due: 0};
  resources.set(address, Object.assign(entry, {freshness}));
  used.add(address);
  return entry;
}

/**
 * State that lasts while a view asks for it. `start` makes it, and its signal tells when it is no longer needed.
 * @template State
 * @param {string} name
 * @param {(signal: AbortSignal) => State} start
 * @returns {State}
 */
export function keep(name, start) {
  used.add(name);
  if (!tasks.has(name)) {
    const end = new AbortController();
    tasks.set(name, {state: start(end.signal), end});
  }
  return tasks.get(name)?.state;
}

/** Ends what the last drawing did not ask for, and loads what is new. */
export function settle() {
  if (mayView() && !document.hidden) keep("changes", shareChanges);
  for (const address of resources.keys()) if (!used.has(address)) resources.delete(address);
  for (const [name, task] of tasks) if (!used.has(name) && tasks.delete(name)) task.end.abort();
  used.clear();
  loadDue();
}

function loadDue() {
  for (const entry of resources.values()) {
    // A tab that is opened in the background gets its first view.
    if (!entry.isLoading && entry.due <= performance.now() && !(document.hidden && entry.data)) load(entry);
  }
}

/** @param {Resource} entry */
async function load(entry) {
  Object.assign(entry, {isLoading: true, due: Infinity});
  let seconds = entry.freshness.seconds ?? 60;
  // Such a user is not told of changes.
  if (session.state === "in" && !mayView() && entry.freshness.topics) seconds = Math.min(seconds, 3);
  try {
    Object.assign(entry, {data: await get(entry.address), problem: undefined});
  } catch (error) {
    entry.problem = asProblem(error);
    if (entry.problem.isTransient) seconds = 2;
    else entry.data = undefined;
  }
  // A change during the request has made it due already.
  Object.assign(entry, {isLoading: false, due: Math.min(entry.due, performance.now() + seconds * 1000)});
  redraw();
}

/**
 * Reads everything again, or what a change concerns.
 * @param {Wire.ChangesReply} [change]
 */
export function refresh(change) {
  for (const entry of resources.values()) {
    const {topics = [], job} = entry.freshness;
    const isOtherJob = job && change?.jobIds && !change.jobIds.includes(job);
    if (!change || topics.some((topic) => change.topics?.includes(topic) && !(topic === "jobs" && isOtherJob))) {
      entry.due = 0;
    }
  }
  loadDue();
}

/** Why what is shown may be out of date; empty if it is current. */
export function outage() {
  const failed = [...resources.values()].find((entry) => entry.data && entry.problem);
  return failed?.problem?.message ?? (isInterrupted ? "Live updates are interrupted." : "");
}

/** @param {number} seconds */
export const pause = (seconds) => new Promise((resolve) => setTimeout(resolve, seconds * 1000));

// A browser opens at most six connections to a server, so one visible tab holds the stream and tells the others.
const tabs = new BroadcastChannel(`godwit ${location.pathname}`);
tabs.addEventListener("message", (event) => hear(event.data));

/** @param {Wire.ChangesReply | null} change Null if the stream has broken. */
function hear(change) {
  if (isInterrupted !== !change) redraw();
  isInterrupted = !change;
  if (change) refresh(change);
}

/** @param {AbortSignal} signal */
function shareChanges(signal) {
  /** @param {Wire.ChangesReply | null} change */
  const tell = (change) => {
    tabs.postMessage(change);
    hear(change);
  };
  const listen = async () => {
    for (let failures = 0; !signal.aborted; await pause(Math.min(5, 0.25 * 2 ** failures))) {
      await stream("events", signal, (change) => {
        failures = 0;
        tell(change);
      }).catch(() => {});
      // The loss of one agent is repaired by the next attempt, and needs no notice.
      if (++failures > 1 && !signal.aborted) tell(null);
    }
  };
  if (navigator.locks) navigator.locks.request(tabs.name, {signal}, listen).catch(() => {});
  else listen();
}

setInterval(loadDue, 500);
