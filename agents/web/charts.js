// Charts. Their shapes stretch with the page, and their labels are ordinary text.

import {h} from "./dom.js";
import {dateTime, number} from "./format.js";

/**
 * A position along an axis, for CSS.
 * @param {number} value
 * @param {number} from
 * @param {number} to
 */
export const along = (value, from, to) => `${Math.max(0, Math.min(100, ((value - from) / (to - from || 1)) * 100))}%`;

/**
 * Round values from zero to at least `most`.
 * @param {number} most
 */
function valueTicks(most) {
  const rough = (most || 1) / 4;
  const magnitude = 10 ** Math.floor(Math.log10(rough));
  const step = magnitude * ([1, 2, 2.5, 5].find((factor) => factor * magnitude >= rough) ?? 10);
  return Array.from({length: Math.ceil((most || 1) / step) + 1}, (_, index) => index * step);
}

/**
 * Round local times between two moments.
 * @param {number} from
 * @param {number} to
 * @returns {[string, string][]}
 */
export function timeTicks(from, to) {
  const rough = (to - from) / 5;
  const steps = [1, 2, 5, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200];
  const step = steps.find((length) => length >= rough) ?? Math.ceil(rough / 86400) * 86400;
  const offset = new Date(from * 1000).getTimezoneOffset() * 60;
  const [first, last] = step < 60 ? [11, 19] : step < 21600 ? [11, 16] : step < 86400 ? [5, 16] : [0, 10];
  /** @type {[string, string][]} */
  const ticks = [];
  for (let time = Math.ceil((from - offset) / step) * step + offset; time <= to; time += step) {
    ticks.push([along(time, from, to), dateTime(time).slice(first, last)]);
  }
  return ticks;
}

/** @param {[left: string, text: string][]} ticks */
export const axis = (ticks) =>
  h(
    "div.axis",
    {"aria-hidden": "true"},
    ticks.map(([left, text]) => h("span", {css: {left}}, text)),
  );

/** @param {[style: string, label: Child][]} items */
export const legend = (items) =>
  h(
    "div.legend",
    null,
    items.map(([style, label]) => h("span", null, h("i", {class: style}), label)),
  );

/**
 * @param {string} label
 * @param {number[]} values
 * @param {Child} marks
 * @param {[string, string][]} ticks
 */
function plot(label, values, marks, ticks) {
  const top = values[values.length - 1];
  const grid = values.map((value) =>
    h("div.rule", {css: {bottom: along(value, 0, top)}}, h("span", null, number(value, 3))),
  );
  return h("div.chart", {role: "img", "aria-label": label}, h("div.plot", null, grid, marks), axis(ticks));
}

/**
 * Values over time. A `stepped` series holds each value until the next.
 * @param {string} unit
 * @param {{name: string, style: string, stepped?: boolean, points: number[][]}[]} series Points are [time, value].
 * @param {{time: number, name: string, style: string}[]} events
 */
export function lineChart(unit, series, events = []) {
  const points = series.flatMap((one) => one.points);
  const times = points.map(([time]) => time);
  const [from, to] = [Math.min(...times), Math.max(...times)];
  const values = valueTicks(Math.max(...points.map(([, value]) => value)));
  const top = values[values.length - 1];
  const lines = series.map(({points, style, stepped}) => {
    const d = points.map(([time, value], index) => {
      const [x, y] = [((time - from) / (to - from || 1)) * 100, 100 - (value / top) * 100];
      return index && stepped ? `H${x}V${y}` : `${index ? "L" : "M"}${x} ${y}`;
    });
    return h("path", {class: style, d: d.join("")});
  });
  const shown = events.filter(({time}) => time >= from && time <= to);
  const marks = shown.map(({time, name, style}) =>
    h("i.event", {class: style, title: `${name}, ${dateTime(time)}`, css: {left: along(time, from, to)}}),
  );
  /** @type {[string, string][]} */
  const latest = series.map(({name, style, points}) => [style, `${name} ${number(points.at(-1)?.[1])} ${unit}`]);
  const kinds = new Map(shown.map(({style, name}) => [`event ${style}`, name]));
  const label = `From ${dateTime(from)} to ${dateTime(to)}. Latest: ${latest.map(([, text]) => text).join(", ")}`;
  const drawing = h("svg", {viewBox: "0 0 100 100", preserveAspectRatio: "none"}, lines);
  return h(
    "div.padded",
    null,
    legend([...latest, ...kinds]),
    plot(label, values, [drawing, marks], timeTicks(from, to)),
  );
}

/**
 * Stacked bars, with one of six colours for each name.
 * @param {string} label
 * @param {string[]} names
 * @param {{name: string, values: number[]}[]} bars
 */
export function barChart(label, names, bars) {
  const values = valueTicks(Math.max(...bars.map((bar) => bar.values.reduce((sum, value) => sum + value, 0))));
  const stacks = bars.map((bar) =>
    h(
      "div",
      null,
      bar.values.map((value, index) => {
        const css = {height: along(value, 0, values[values.length - 1])};
        return h(`i.series-${index}`, {css, title: `${bar.name}, ${names[index]}: ${number(value)}`});
      }),
    ),
  );
  /** @type {[string, string][]} */
  const ticks = bars.map((bar, index) => [along(index + 0.5, 0, bars.length), bar.name]);
  const sparse = ticks.filter((_, index) => index % Math.ceil(bars.length / 5) === 0);
  const key = legend(names.map((name, index) => [`block series-${index}`, name]));
  return h("div.padded", null, key, plot(label, values, h("div.bars", null, stacks), sparse));
}
