// The parts that views are made of.

import {h} from "./dom.js";
import {capitalized, message, percent, words} from "./format.js";
import {icon} from "./icons.js";
import {refresh} from "./live.js";
import {address, route} from "./route.js";

/** @type {[Tone, string][]} */
const meanings = [
  ["good", "completed healthy alive ready on up met stable active here reached complete ahead open succeeded"],
  ["notice", "running starting restoring checkpointing migrating stopping updating canary booting joining target"],
  ["warning", "held paused suspended degraded cordoned draining suspect behind unknown silent retiring lapsed"],
  ["bad", "failed critical lost missed damaged notReady disabled"],
];

/**
 * A state as a word with the colour of its meaning.
 * @param {Tone} [tone]
 */
export function badge(state = "", tone) {
  const meaning = tone ?? meanings.find(([, states]) => states.split(" ").includes(state))?.[0] ?? "plain";
  return state && h(`span.badge.${meaning}`, null, capitalized(words(state)));
}

/**
 * A link to a view.
 * @param {string} section
 * @param {string | undefined} name
 */
export const link = (section, name, text = name) => name && h("a", {href: address(section, name)}, text);

/**
 * @param {string} section
 * @param {string[]} [names]
 */
export const links = (section, names) => names?.map((name, index) => [index ? ", " : "", link(section, name)]);

/**
 * @param {string} label
 * @param {() => unknown} onclick
 */
export const button = (label, onclick, style = "") =>
  h("button.button", {type: "button", key: label, class: style, onclick}, label);

/**
 * Further buttons behind one.
 * @param {Child[]} buttons
 */
export function menu(buttons, label = "More") {
  /** @param {Event} event */
  const close = (event) => /** @type {Element} */ (event.currentTarget).closest("details")?.removeAttribute("open");
  return (
    buttons.some(Boolean) &&
    h("details.menu", null, h("summary.button", null, label, icon("chevron")), h("div", {onclick: close}, buttons))
  );
}

/**
 * @param {string} title
 * @param {Child} body
 * @param {Child} [actions]
 */
export const card = (title, body, actions) =>
  h("section.card", {key: title}, h("header", null, h("h2", null, title), h("div.actions", null, actions)), body);

/**
 * A message that stands out.
 * @param {Tone} tone
 * @param {Child} title
 * @param {Child[]} details
 */
export function notice(tone, title, ...details) {
  const sign = icon(tone === "good" ? "check" : tone === "bad" || tone === "warning" ? "alert" : "info");
  const rest = details.map((detail) => detail && h("div", null, detail));
  return h(`div.callout.${tone}`, null, sign, h("div", null, h("strong", null, title), rest));
}

/**
 * What stands in place of an empty list.
 * @param {string} title
 * @param {Child} [advice]
 * @param {Child} [action]
 */
export const empty = (title, advice, action) =>
  h(
    "div.empty",
    null,
    h("strong", null, title),
    h("p", null, typeof advice === "string" ? message(advice) : advice),
    action,
  );

/**
 * Named values, without the absent ones.
 * @param {Record<string, Child>} values
 */
export function facts(values) {
  const present = Object.entries(values).filter(([, value]) => value && !(Array.isArray(value) && !value.length));
  return h(
    "dl.facts",
    null,
    present.map(([name, value]) => h("div", {key: name}, h("dt", null, name), h("dd", null, value))),
  );
}

/** @param {number} fraction */
const width = (fraction) => ({width: `${Math.max(0, Math.min(1, fraction || 0)) * 100}%`});

/**
 * A bar, whose numbers must be in the text beside it. `behind` is a paler second bar.
 * @param {Tone} tone
 */
export const meter = (fraction = 0, behind = 0, tone = "notice") =>
  h(
    `span.meter.${tone}`,
    {"aria-hidden": "true"},
    h("span.behind", {css: width(behind)}),
    h("span", {css: width(fraction)}),
  );

/**
 * A small bar with its number, for a table.
 * @param {number} fraction
 * @param {Tone} [tone]
 */
export const gauge = (fraction, text = percent(fraction), behind = 0, tone) =>
  h("span.gauge", null, meter(fraction, behind, tone), text);

/**
 * A large figure.
 * @param {string} label
 * @param {Child} value
 * @param {Child} [detail]
 * @param {Child} [bar]
 */
export const tile = (label, value, detail, bar) =>
  h("div.tile", {key: label}, h("span.muted", null, label), h("strong", null, value), bar, h("small", null, detail));

/** @param {Child[]} content */
export const tiles = (...content) => h("div.tiles", null, content);

/**
 * Links to the parts of a view.
 * @param {object} labels By the value of the parameter `tab`.
 */
export function tabs(labels) {
  const {section, name, query} = route();
  const items = Object.entries(labels).map(([tab, label]) =>
    h("a", {key: tab, href: address(section, name, {tab}), "aria-current": tab === (query.tab ?? "") && "page"}, label),
  );
  return h("nav.tabs", {"aria-label": "Parts of this view"}, items);
}

/**
 * A labelled input.
 * @param {Field} field
 * @param {Record<string, any>} props
 */
export function input({name, label, type = "text", value, hint, options, ...limits}, props = {}) {
  const common = {name, ...limits, ...props};
  if (type === "checkbox") {
    return h("label.check", {key: name}, h("input", {...common, type, checked: !!value}), label);
  }
  const choices = options?.map(([id, text]) => h("option", {key: id, value: id, selected: id === value}, text));
  const control = choices
    ? h("select", {...common, value}, choices)
    : h("input", {step: type === "number" && "any", autocomplete: "off", spellcheck: "false", ...common, type, value});
  return h("label.field", {key: name}, h("span", null, label), control, hint && h("small", null, hint));
}

/**
 * A button that chooses files, or all files of a folder.
 * @param {string} label
 * @param {(files: File[]) => void} receive
 */
export function filePicker(label, receive, multiple = true, webkitdirectory = false) {
  /** @param {{target: HTMLInputElement}} event */
  const onchange = ({target}) => {
    receive([...(target.files ?? [])]);
    target.value = "";
  };
  return h(
    "label.button.picker",
    null,
    icon("upload"),
    label,
    h("input.unseen", {type: "file", multiple, webkitdirectory, onchange}),
  );
}

/**
 * The properties of an element that takes dropped files.
 * @param {(files: File[]) => void} receive
 */
export const dropTarget = (receive) => ({
  ondragover: (/** @type {DragEvent} */ event) => !event.dataTransfer?.types.includes("Files"),
  ondrop: (/** @type {DragEvent} */ event) => {
    if (!event.dataTransfer?.files.length) return;
    event.preventDefault();
    receive([...event.dataTransfer.files]);
  },
});

/**
 * Draws an answer, or says that it is loading or why there is none.
 * @param {{data?: any, problem?: Problem}} resource
 * @param {(data: any) => Child} draw
 * @returns {Child}
 */
export function loaded({data, problem}, draw) {
  if (data) return draw(data);
  if (!problem) {
    return h("div.loading", {"aria-busy": "true"}, h("span.unseen", null, "Loading"), h("i"), h("i"), h("i"));
  }
  const title = {403: "You may not see this", 404: "Not found"}[problem.status] ?? "This could not be loaded";
  const retry = problem.isTransient && button("Try again", () => refresh());
  return h("div.failure", {role: "alert"}, empty(title, capitalized(problem.message), retry));
}
