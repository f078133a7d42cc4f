// The part of Markdown that the manual uses. HTML stays text.

import {h} from "./dom.js";

/**
 * @typedef {object} Context
 * @property {(target: string, text: Child) => Child} link
 * @property {(target: string, text: string) => Child} image
 * @property {(anchor: string) => Record<string, any>} heading The properties of a heading.
 */

const span = /(`+)(.+?)\1(?!`)|(!?)\[((?:`[^`]*`|[^[\]`])*)\]\(([^)\s]*)\)|\*\*(.+?)\*\*|\*(\w[^*`]*)\*|\\([^\w\s])/gs;
const bullet = /^(?:[-*]|\d+\.) /;

/**
 * @param {string} text
 * @param {Context} context
 * @returns {Child[]}
 */
function inline(text, context) {
  /** @type {Child[]} */
  const parts = [];
  let end = 0;
  for (const {0: whole, index = 0, ...groups} of text.matchAll(span)) {
    const {2: code, 3: isImage, 4: label, 5: target, 6: strong, 7: emphasis, 8: escaped} = groups;
    parts.push(text.slice(end, index));
    end = index + whole.length;
    if (code) parts.push(h("code", null, code));
    else if (isImage) parts.push(context.image(target, label));
    else if (label) parts.push(context.link(target, inline(label, context)));
    else parts.push(escaped ?? h(strong ? "strong" : "em", null, inline(strong ?? emphasis ?? "", context)));
  }
  return [...parts, text.slice(end)];
}

/**
 * @param {string[]} lines
 * @param {Context} context
 */
function table([head, , ...body], context) {
  /** @type {(line: string, tag: string) => Tag} */
  const row = (line, tag) => {
    const cells = line.split(/(?<!\\)\|/).slice(1, -1);
    return h(
      "tr",
      null,
      cells.map((cell) => h(tag, null, inline(cell.trim().replaceAll("\\|", "|"), context))),
    );
  };
  const rows = body.map((line) => row(line, "td"));
  return h("div.scroll", {tabindex: 0}, h("table", null, h("thead", null, row(head, "th")), h("tbody", null, rows)));
}

/**
 * As on GitHub.
 * @param {string} heading
 */
const anchorOf = (heading) =>
  heading
    .replace(/\]\([^)]*\)/g, "")
    .toLowerCase()
    .replaceAll(" ", "-")
    .replace(/[^\p{L}\p{N}_-]/gu, "");

/**
 * @param {string[]} lines They are used up.
 * @param {Context} context
 * @returns {Child[]}
 */
function blocks(lines, context) {
  /** @param {(line: string) => unknown} belongs */
  const take = (belongs) => {
    const end = lines.findIndex((line) => !belongs(line));
    return lines.splice(0, end < 0 ? lines.length : end);
  };
  /** @type {Child[]} */
  const parts = [];
  for (let line = lines.shift(); line !== undefined; line = lines.shift()) {
    const [, level, title] = /^(#{1,6}) +(.*)/.exec(line) ?? [];
    if (level) {
      parts.push(h(`h${Math.max(2, level.length)}`, context.heading(anchorOf(title)), inline(title, context)));
    } else if (line.startsWith("```")) {
      parts.push(h("pre", null, take((next) => !next.startsWith("```")).join("\n")));
      lines.shift();
    } else if (line.startsWith("|")) {
      parts.push(table([line, ...take((next) => next.startsWith("|"))], context));
    } else if (bullet.test(line)) {
      const items = [];
      for (lines.unshift(line); bullet.test(lines[0] ?? ""); ) {
        const first = `${lines.shift()}`;
        const indent = new RegExp(`^ {1,${first.indexOf(" ") + 1}}`);
        const rest = take((next) => !next || next.startsWith(" ")).map((next) => next.replace(indent, ""));
        items.push(h("li", null, blocks([first.replace(bullet, ""), ...rest], context)));
      }
      parts.push(h(/^\d/.test(line) ? "ol" : "ul", {start: Number.parseInt(line, 10) || null}, items));
    } else if (line.trim() && !line.startsWith("<!--")) {
      const rest = take((next) => next.trim() && !bullet.test(next) && !/^(```|#+ |\|)/.test(next));
      parts.push(h("p", null, inline([line, ...rest].join(" "), context)));
    }
  }
  return parts;
}

/**
 * @param {string} text
 * @param {Context} context
 */
export const markdown = (text, context) => blocks(text.split("\n"), context);
