// Requests to godwit-web, and the session that they carry.

import {redraw} from "./dom.js";

// The server's own text is for the command line.
const keyUnknown =
  "This link, token or session has ended, or is not known. Sign in again, or ask your administrator for a new invitation.";

/** A refusal or a failure: the server's problem document, or status 0 if there was no answer. */
export class Problem extends Error {
  /**
   * @param {number} status
   * @param {Record<string, any>} body
   */
  constructor(status, body) {
    const detail = body.code === "keyUnknown" ? keyUnknown : body.detail;
    super(detail ?? body.title ?? `The server answered with status ${status}.`);
    this.status = status;
    this.body = body;
  }

  /** Whether the same request may succeed later. */
  get isTransient() {
    return [0, 408, 429].includes(this.status) || (this.status >= 500 && this.status !== 501);
  }
}

/** @param {unknown} error */
export const asProblem = (error) =>
  error instanceof Problem ? error : new Problem(400, {detail: error instanceof Error ? error.message : `${error}`});

/** @type {{user: string, role: string, permissions: string[], cluster: string, state: "loading" | "in" | "out", note: string}} */
export const session = {user: "", role: "", permissions: [], cluster: "", state: "loading", note: ""};

// Browsers send a cookie to every port of a host, but keep this second half of the credential for one origin.
const keyName = `godwit.sessionKey ${location.pathname}`;
const sessionKey = () => localStorage.getItem(keyName) ?? "";

export const isAdmin = () => session.permissions.includes("administer");
export const maySubmit = () => session.permissions.includes("run");
export const mayCall = () => session.permissions.includes("call");
/** Whether the user may see the cluster and jobs. */
export const mayView = () => session.permissions.includes("view");
/** @param {{user?: string}} work */
export const mayChange = (work) => isAdmin() || (maySubmit() && work.user === session.user);

/**
 * A template tag that escapes each value as one segment.
 * @param {TemplateStringsArray} text
 * @param {any[]} values
 */
export const path = (text, ...values) => String.raw({raw: text}, ...values.map(encodeURIComponent));

/**
 * `?a=1&b=2` without the empty values, or nothing.
 * @param {Query} query
 */
export function queryText(query) {
  const pairs = Object.entries(query).flatMap(([name, value]) => [value].flat().map((one) => [name, one]));
  const text = new URLSearchParams(pairs.filter(([, value]) => value).map((pair) => pair.map(String))).toString();
  return text && `?${text}`;
}

/**
 * The address for a download link, which cannot send headers.
 * @param {string} resource
 * @param {Query} query
 */
export const downloadAddress = (resource, query = {}) =>
  `api/v1/${resource}${queryText({...query, sessionKey: sessionKey()})}`;

/** @param {number} seconds */
export function timeout(seconds) {
  const controller = new AbortController();
  setTimeout(() => controller.abort(), seconds * 1000);
  return controller.signal;
}

/**
 * Parses a reply without its empty lists. `[]` is truthy, and views test a list like any other field.
 * @param {string} text
 */
const parse = (text) => JSON.parse(text, (_, value) => (Array.isArray(value) && !value.length ? undefined : value));

const noAnswer = () => new Problem(0, {detail: "The web server does not answer."});

/**
 * @param {string} resource
 * @param {RequestInit} options
 */
export async function request(resource, options) {
  // Names come from the page's address, and the browser would resolve dots to another resource.
  if (/(^|\/)\.\.?(\/|$)/.test(resource.split("?")[0])) {
    throw new Problem(400, {detail: "A name or folder cannot be '.' or '..'. Choose it from the list."});
  }
  const key = sessionKey();
  const headers = {...options.headers, "Godwit-Session-Key": key};
  const response = await fetch(`api/v1/${resource}`, {...options, headers, cache: "no-store"}).catch(() => {
    throw noAnswer();
  });
  if (response.ok) return response;
  const problem = new Problem(response.status, await reply(response).catch(() => ({})));
  // Another tab may have signed in since the request was sent.
  if (response.status === 401 && session.state === "in" && key === sessionKey()) leave(problem.message);
  throw problem;
}

/**
 * @param {Response} response
 * @returns {Promise<any>}
 */
async function reply(response) {
  const text = await response.text().catch(() => {
    throw noAnswer();
  });
  return text ? parse(text) : {};
}

/**
 * @param {string} resource
 * @param {Query} query
 */
export const get = (resource, query = {}) => request(resource + queryText(query), {signal: timeout(30)}).then(reply);

/**
 * The text of a file that is installed on the web server, such as a page of the manual.
 * @param {string} file
 */
export async function installedFile(file) {
  const response = await fetch(file, {signal: timeout(30)}).catch(() => {
    throw noAnswer();
  });
  if (!response.ok) throw new Problem(response.status, await reply(response).catch(() => ({})));
  return response.text();
}

/**
 * Sends JSON, or a form or file as it is.
 * @param {string} method
 * @param {string} resource
 * @param {object} [body]
 */
export function send(method, resource, body, /** @type {RequestInit} */ options = {}) {
  if (!body || body instanceof FormData || body instanceof Blob) {
    return request(resource, {...options, method, body: /** @type {any} */ (body)}).then(reply);
  }
  const headers = {...options.headers, "Content-Type": "application/json"};
  return request(resource, {...options, method, headers, body: JSON.stringify(body)}).then(reply);
}

/**
 * Reads server-sent events until the stream ends; throws if it breaks off.
 * @param {string} resource
 * @param {AbortSignal} signal
 * @param {(message: any) => void} receive
 */
export async function stream(resource, signal, receive, /** @type {RequestInit} */ options = {}) {
  const body = /** @type {ReadableStream} */ ((await request(resource, {...options, signal})).body);
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ; ) {
    // The server sends a comment every 15 s, so a longer silence is a dead connection.
    const silence = setTimeout(() => reader.cancel().catch(() => {}), 45_000);
    const {value} = await reader.read().catch(() => ({value: undefined}));
    clearTimeout(silence);
    if (value === undefined) throw noAnswer();
    const events = (rest + value).split("\n\n");
    rest = events.pop() ?? "";
    for (const event of events) {
      const [name, data] = [/^event: ?(.*)/m.exec(event)?.[1], /^data: ?([^\n]*)/m.exec(event)?.[1]];
      if (name === "end") return;
      if (name === "problem") throw new Problem(parse(data ?? "{}").status, parse(data ?? "{}"));
      if (data) receive(parse(data));
    }
  }
}

/** A key that makes a repeated request harmless. */
export const idempotencyKey = () => crypto.getRandomValues(new BigUint64Array(2)).join("-");

/** @param {string} note */
function leave(note) {
  Object.assign(session, {user: "", role: "", permissions: [], state: "out", note});
  redraw();
}

/**
 * The user of the browser's session, if it has one that is still valid.
 * @returns {Promise<string>}
 */
export async function currentUser() {
  try {
    return sessionKey() && (await get("session")).user;
  } catch (error) {
    if (asProblem(error).isTransient) throw error;
    return "";
  }
}

/**
 * Exchanges a one-time token or an API token for a session.
 * If it is not of the user `current`, the session stays, and the result has the token's user and the token to go on with.
 * @param {string} token
 * @returns {Promise<{user: string, token: string} | undefined>}
 */
export async function signIn(token, current = "") {
  /** @type {Record<string, string>} */
  const headers = current ? {"Godwit-Current-User": current} : {};
  const {sessionKey: key, token: next, ...who} = await send("POST", "session", {token}, {headers});
  if (!key) return {user: who.user, token: next || token};
  localStorage.setItem(keyName, key);
  Object.assign(session, who, {state: "in", note: ""});
  redraw();
}

export async function signOut() {
  await send("DELETE", "session");
  localStorage.removeItem(keyName);
  leave("");
}

/** Continues the browser's session, if it has one. `note` says why a link did not work. */
export async function resumeSession(note = "") {
  if (!sessionKey()) return leave(note);
  try {
    Object.assign(session, await get("session"), {state: "in", note: ""});
  } catch (error) {
    const problem = asProblem(error);
    if (!problem.isTransient) return leave(note || "Your session has ended.");
    session.note = problem.message;
    setTimeout(() => resumeSession(note), 2000);
  }
  redraw();
}

addEventListener("storage", (event) => event.key === keyName && resumeSession());

/**
 * Gives a function that posts to a verb of the resource, and then returns the text `result`.
 * @type {(resource: string) => (verb: string, result: string, body?: object) => Promise<string>}
 */
export const postTo = (resource) => (verb, result, body) =>
  send("POST", `${resource}/${verb}`, body).then(() => result);
