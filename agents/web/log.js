// A log that is followed, filtered and downloaded.

import {asProblem, downloadAddress, path, queryText, stream} from "./api.js";
import {h, redraw} from "./dom.js";
import {capitalized, count, dateTime, decoded, number} from "./format.js";
import {icon} from "./icons.js";
import {keep, pause} from "./live.js";
import {card, empty, input, notice} from "./parts.js";
import {route} from "./route.js";
import {filters, save} from "./table.js";

const [keptLines, drawnLines, lineLength, streamCount] = [5000, 1000, 4000, 3];

/** @typedef {{time?: number, isError?: boolean, isPartial?: boolean, member?: number}} Origin */
/** @typedef {Origin & {key: number, text: string, raw?: string}} Line */
/** @typedef {{lines: Line[], total: number, isLoaded: boolean, failure: string, stoppedAt?: Line[]}} Log */

/**
 * Colour codes are dropped, and of a line that a progress bar rewrites only the last state is kept.
 * @param {string} text
 */
export function printable(text) {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the escape character begins a colour code
  const plain = text.replace(/\x1b\[[0-9;?]*[A-Za-z]/g, "").replace(/[\r\n]+$/, "");
  return plain.slice(plain.lastIndexOf("\r") + 1).replace(/[^\P{Cc}\t]|\p{Bidi_Control}/gu, "\ufffd");
}

/**
 * @param {Log} log
 * @param {Wire.LogLine | string} line A node's agent sends plain strings.
 */
function append(log, line) {
  if (typeof line === "string") return void log.lines.push({key: log.total++, text: printable(line)});
  const last = log.lines.at(-1);
  const continues = last?.isPartial && last.isError === line.isStderr && last.member === line.member;
  const begun = continues ? log.lines.pop() : undefined;
  const whole = (begun?.raw ?? "") + atob(line.text ?? "");
  const raw = whole.slice(-lineLength);
  const text = printable(decoded(raw));
  log.lines.push({
    key: begun?.key ?? log.total++,
    text: (line.member === undefined ? "" : `[${line.member}] `) + (whole.length > lineLength ? `…${text}` : text),
    member: line.member,
    time: line.timeUnixSeconds,
    isError: line.isStderr,
    isPartial: line.isPartial,
    raw: line.isPartial ? raw : "",
  });
}

/**
 * Runs `work` with one of the few streams that all tabs may hold together, or tells it that there is none.
 * @param {(hasStream: boolean) => Promise<void>} work
 * @returns {Promise<void>}
 */
function withStream(work, slot = 0) {
  if (!navigator.locks || slot === streamCount) return work(false);
  return navigator.locks.request(`godwit log ${slot}`, {ifAvailable: true}, (lock) =>
    lock ? work(true) : withStream(work, slot + 1),
  );
}

/**
 * Reads the end of the log anew after each interruption.
 * @param {Log} log
 * @param {string} resource It may have a query.
 * @param {boolean} isGrowing
 * @param {AbortSignal} signal
 */
async function follow(log, resource, isGrowing, signal) {
  /** @param {Query} query */
  const withQuery = (query) => resource + queryText(query).replace("?", resource.includes("?") ? "&" : "?");
  for (let mayChange = true; mayChange && !signal.aborted; ) {
    mayChange = isGrowing;
    let isFirst = true;
    try {
      await withStream((hasStream) =>
        stream(withQuery({tailLines: keptLines, follow: hasStream && isGrowing}), signal, ({lines = []}) => {
          if (isFirst) Object.assign(log, {lines: [], total: 0, isLoaded: true, failure: ""});
          isFirst = false;
          for (const line of lines) append(log, line);
          log.lines.splice(0, log.lines.length - keptLines);
          redraw();
        }),
      );
      log.failure = "";
    } catch (error) {
      if (signal.aborted) return;
      log.failure = asProblem(error).message;
      mayChange ||= asProblem(error).isTransient;
    }
    log.isLoaded = true;
    redraw();
    await pause(2);
  }
}

/**
 * @param {string} resource
 * @param {boolean} isGrowing
 * @param {string} [download] The address of the whole log.
 * @param {Field[]} choices Further filters.
 */
export function logCard(resource, isGrowing, download, choices = []) {
  /** @type {Log} */
  const log = keep(`log ${resource}`, () => ({lines: [], total: 0, isLoaded: false, failure: ""}));
  if (!document.hidden) keep(`follow ${resource} ${isGrowing}`, (signal) => follow(log, resource, isGrowing, signal));
  const {filter = "", output = ""} = route().query;
  // The lines stand still while the user reads further up.
  const matches = (log.stoppedAt ?? log.lines).filter(
    (line) =>
      line.text.toLowerCase().includes(filter.toLowerCase()) && (!output || !!line.isError === (output === "stderr")),
  );
  const rows = matches
    .slice(-drawnLines)
    .map(({key, time, text, isError}) =>
      h(
        "div",
        {key, class: isError && "stderr"},
        time && h("time", null, dateTime(time).slice(11)),
        h("span", null, text),
      ),
    );
  /** @param {boolean} isFollowing */
  const setFollowing = (isFollowing) => {
    if (isFollowing === !log.stoppedAt) return;
    log.stoppedAt = isFollowing ? undefined : [...log.lines];
    redraw();
  };
  const lines = h(
    "div.log",
    {
      role: "log",
      // A screen reader would never finish announcing a busy log.
      "aria-live": "off",
      "aria-label": "Lines of the log",
      tabindex: 0,
      after: (/** @type {Element} */ box) => !log.stoppedAt && box.scrollTo(box.scrollLeft, box.scrollHeight),
      onscroll: (/** @type {{target: Element}} */ {target}) =>
        setFollowing(target.scrollHeight - target.scrollTop - target.clientHeight < 40),
    },
    rows,
  );
  /** @type {Field} */
  const outputs = {
    name: "output",
    label: "Output",
    options: [
      ["", "Both"],
      ["stdout", "stdout"],
      ["stderr", "stderr"],
    ],
  };
  const toggle = input(
    {name: "follow", label: "Follow", type: "checkbox"},
    {
      after: (/** @type {HTMLInputElement} */ box) => Object.assign(box, {checked: !log.stoppedAt}),
      onchange: (/** @type {{target: HTMLInputElement}} */ {target}) => setFollowing(target.checked),
    },
  );
  const onclick = () => save("agent.log", new Blob(log.lines.map((line) => `${line.text}\n`)));
  const saver = h(
    download ? "a.button.quiet" : "button.button.quiet",
    download ? {href: download, download: ""} : {onclick},
    icon("download"),
    "Download",
  );
  const scope = log.total >= keptLines ? `the last ${number(keptLines)} lines` : count(log.lines.length, "line");
  const absent = !log.isLoaded
    ? "Loading"
    : log.lines.length
      ? "No line matches"
      : isGrowing
        ? "No output yet"
        : "No output";
  return card(
    "Log",
    [
      filters([...choices, {name: "filter", label: "Filter"}, ...(download ? [outputs] : [])]),
      log.failure && h("div.padded", null, notice("warning", capitalized(log.failure))),
      rows.length ? [lines, h("footer.muted", null, `Showing ${number(rows.length)} of ${scope}`)] : empty(absent),
    ],
    [toggle, saver],
  );
}

/**
 * The chosen container of a job, and a filter for it if the job has init containers or sidecars.
 * @param {Wire.JobShowReply} reply
 * @returns {[string | undefined, Field[]]}
 */
export function containerChoice({specificationJson}) {
  const {init = [], sidecars = []} = JSON.parse(specificationJson || "{}");
  /** @type {[string, string][]} */
  const others = [...init, ...sidecars].map(({name}) => [name, name]);
  const chosen = others.find(([name]) => name === route().query.container)?.[0];
  return [chosen, others.length ? [{name: "container", label: "Container", options: [["", "Main"], ...others]}] : []];
}

/**
 * @param {Wire.JobShowReply} reply
 * @param {boolean} isGrowing
 * @param {Field[]} choices Further filters.
 */
export function jobLogCard(reply, isGrowing, choices = []) {
  const [[container, fields], job] = [containerChoice(reply), path`jobs/${reply.job?.id}`];
  const download = downloadAddress(`${job}/log`, {container});
  return logCard(`${job}/logs${queryText({container})}`, isGrowing, download, [...choices, ...fields]);
}
