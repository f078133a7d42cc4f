// Numbers and times as people read them. The API leaves out zeros, and sends 64-bit numbers as strings.

import {h} from "./dom.js";
import {viewFor} from "./remedies.js";

export const none = "–";
export const now = () => Date.now() / 1000;

/**
 * With commas between thousands. `Intl` would do the same, but takes longer to start than a view takes to draw.
 * @param {string} digits
 */
const grouped = (digits) => digits.replace(/\d+/, (whole) => whole.replace(/\B(?=(\d{3})+$)/g, ","));

/** @param {number | string} value */
export const number = (value = 0, decimals = 2) => grouped(`${Number(Number(value).toFixed(decimals))}`);

export const percent = (fraction = 0) => `${number(fraction * 100, 0)}\u00a0%`;

/**
 * @param {number | undefined} amount
 * @param {string} noun
 */
export const count = (amount, noun) => `${number(amount)} ${noun}${amount === 1 ? "" : "s"}`;

/** @param {number | string} amount */
export function bytes(amount = 0) {
  const power = Math.min(5, Math.floor(Math.log2(Math.max(1, Number(amount))) / 10));
  const scaled = Number(amount) / 1024 ** power;
  return `${number(scaled, scaled < 100 ? 1 : 0)}\u00a0${["B", "KiB", "MiB", "GiB", "TiB", "PiB"][power]}`;
}

/** A length of time in at most two units. */
export function duration(seconds = 0) {
  const length = Math.abs(seconds);
  if (length > 0 && length < 1) return `${number(length * 1000, length < 0.01 ? 1 : 0)}\u00a0ms`;
  if (length < 59.5) return `${number(length, length < 10 ? 1 : 0)}\u00a0s`;
  const [size, unit, ratio, smaller] =
    length < 3599.5 ? [1, "min", 60, "s"] : length < 86370 ? [60, "h", 60, "min"] : [3600, "d", 24, "h"];
  const parts = Math.round(length / size);
  return `${Math.floor(parts / ratio)}\u00a0${unit}${parts % ratio ? ` ${parts % ratio}\u00a0${smaller}` : ""}`;
}

/**
 * Reads `90`, `90s` or `1h 30m` as seconds.
 * @param {string} text
 */
export function parseDuration(text) {
  /** @type {Record<string, number>} */
  const units = {"": 1, ms: 0.001, s: 1, m: 60, min: 60, h: 3600, d: 86400};
  const part = /(\d+(?:\.\d+)?)\s*(ms|min|[smhd]|$)\s*/g;
  if (text.trim().replace(part, "")) throw new Error(`“${text}” is not a length of time. Write 90s, 15m or 2h 30m.`);
  return [...text.trim().matchAll(part)].reduce((sum, [, value, unit]) => sum + Number(value) * units[unit], 0);
}

/**
 * Reads `512MiB` or `2 GB` as bytes.
 * @param {string} text
 */
export function parseBytes(text) {
  const [, value, prefix, binary] = /^\s*(\d+(?:\.\d+)?)\s*([KMGT])(i?)B?\s*$/i.exec(text) ?? [];
  if (!value) throw new Error(`“${text}” is not a size. Write 512MiB or 4GiB.`);
  return Math.round(Number(value) * (binary ? 1024 : 1000) ** ("KMGT".indexOf(prefix.toUpperCase()) + 1));
}

/**
 * `2027-01-31 14:05:09` in the browser's time zone.
 * @param {number} time
 */
export function dateTime(time) {
  const local = new Date((time - new Date(time * 1000).getTimezoneOffset() * 60) * 1000);
  return local.toISOString().slice(0, -5).replace("T", " ");
}

/**
 * `in 5 min` or `3 h ago`.
 * @param {number} time
 */
function distance(time) {
  const length = Math.abs(time - now());
  if (length < 1) return "now";
  const step = length < 60 ? 1 : length < 36000 ? 60 : 3600;
  const text = duration(Math.round(length / step) * step);
  return time > now() ? `in ${text}` : `${text} ago`;
}

/**
 * A time as its distance from now, or as `write` has it.
 * @param {number | undefined} time
 */
export function moment(time, write = distance) {
  if (!time || time > 1e11) return none;
  return h("time", {datetime: new Date(time * 1000).toISOString(), title: dateTime(time)}, write(time));
}

/** @param {number | undefined} time */
export const fullMoment = (time) => !!time && [moment(time, dateTime), h("span.muted", null, " · ", moment(time))];

/** `notReady` as `not ready`. */
export const words = (name = "") => name.replace(/(?<=[a-z])[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);

export const capitalized = (text = "") => text.charAt(0).toUpperCase() + text.slice(1);

/**
 * An agent's message, with its times in the browser's time zone and its quoted commands and keys as code.
 * A command is followed by a link to the view that does the same.
 */
export function message(text = "") {
  const local = text.replace(/\b\d{4}-\d\d-\d\dT[\d:.]+Z/g, (time) =>
    Number.isNaN(Date.parse(time)) ? time : dateTime(Date.parse(time) / 1000),
  );
  const marked = local.replace(/'(godwitd? [^'`]+)'/g, "`$1`");
  return marked.split(/`([^`]+)`/).map((part, index) => (index % 2 ? [h("code", null, part), viewFor(part)] : part));
}

/** A `message` that begins with a capital letter. */
export const sentence = (text = "") => message(capitalized(text));

/**
 * `a=1, b=2`.
 * @param {Record<string, string>} labels
 */
export const labelText = (labels = {}) =>
  Object.entries(labels)
    .map((pair) => pair.join("="))
    .join(", ");

/** The items of a list that is separated by commas. */
export const parseList = (text = "") =>
  text
    .split(",")
    .map((item) => item.trim())
    .filter(Boolean);

/**
 * The `labels` and `removeLabels` that turn `before` into `text`.
 * @param {string} text
 */
export function labelChanges(text, before = {}) {
  const pairs = parseList(text).map((item) => {
    const [, key, value] = /^([^=]+)=(.*)$/.exec(item) ?? [];
    if (!key) throw new Error(`“${item}” is not a label. Write KEY=VALUE.`);
    return [key.trim(), value.trim()];
  });
  const labels = Object.fromEntries(pairs);
  return {labels, removeLabels: Object.keys(before).filter((key) => !Object.hasOwn(labels, key))};
}

/**
 * Amounts by currency, which may be empty.
 * @param {Record<string, number>} amounts
 */
export const money = (amounts = {}) =>
  Object.entries(amounts)
    .map(([currency, amount]) => `${grouped(amount.toFixed(2))}\u00a0${currency}`.trim())
    .join(" + ") || none;

/**
 * Reads UTF-8 from what `atob` returns.
 * @param {string} raw
 */
export const decoded = (raw) => new TextDecoder().decode(Uint8Array.from(raw, (byte) => byte.charCodeAt(0)));
