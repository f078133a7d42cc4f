// Functions and job templates, for people who only have files to process.

import {asProblem, downloadAddress, idempotencyKey, path, postTo, queryText, send, session} from "../api.js";
import {actButton, askButton, removeButton} from "../dialog.js";
import {h, redraw} from "../dom.js";
import {fileBrowser} from "../files.js";
import {bytes, capitalized, count, duration, fullMoment, moment, none, now, sentence} from "../format.js";
import {keep, read} from "../live.js";
import {badge, button, card, dropTarget, empty, facts, filePicker, input, link, loaded, notice} from "../parts.js";
import {address, addressWith, setQuery} from "../route.js";
import {tableCard} from "../table.js";
import {ownerDetails} from "./function-details.js";
import {hasEnded} from "./job-parts.js";

const freshness = {topics: ["jobs"], seconds: 15};
const fileLimit = 100;

/** @returns {View} */
export function catalogue() {
  /** @param {Wire.Function} one */
  const entry = (one) =>
    h(
      "a.card.entry",
      {key: one.id, href: address("catalogue", one.id)},
      h("h2", null, one.title ?? one.name),
      h("p.muted", null, one.description),
      h(
        "div.actions",
        null,
        h("small", null, `Offered by ${one.user}`),
        one.state !== "active" && badge(one.state, "warning"),
      ),
    );
  const nothing = empty(
    "The catalogue is empty",
    session.role === "call"
      ? "No tool is offered to you yet. Ask the owner of a tool to add you to its callers."
      : "It lists the functions and job templates that you own or may call. Add one with 'godwit function apply FILE'.",
  );
  return {
    title: "Catalogue",
    note: "Pick a tool, give it your files, and get the results.",
    body: loaded(read("functions", {}, freshness), ({functions}) =>
      functions ? h("div.shelf", null, functions.map(entry)) : card("Tools", nothing),
    ),
  };
}

/** @param {string} name */
const labelOf = (name) => capitalized(name.toLowerCase().replaceAll("_", " "));

/**
 * @param {Wire.Function.Parameter} parameter
 * @returns {Field}
 */
function field({name = "", type, description, defaultValue, minimum, maximum, choices}) {
  const common = {name, label: labelOf(name), hint: description, value: defaultValue};
  if (type === "boolean")
    return {
      ...common,
      options: [
        ["false", "No"],
        ["true", "Yes"],
      ],
    };
  if (choices) return {...common, options: choices.map((choice) => [choice, choice])};
  const required = defaultValue === undefined;
  return type === "text" ? {...common, required} : {...common, required, type: "number", min: minimum, max: maximum};
}

/** @typedef {{name: string, file?: File, sample?: string, key: string, failure?: string}} Input */

/**
 * Makes one call for each input. Inputs that were refused stay in the list.
 * @param {Wire.Function} tool
 */
function runCard(tool) {
  const form = keep(`inputs ${tool.id}`, () => ({
    inputs: /** @type {Input[]} */ ([]),
    progress: "",
    failure: "",
    key: idempotencyKey(),
  }));
  /** @param {Omit<Input, "key">[]} more */
  const add = (more) => {
    form.failure = form.inputs.length + more.length > fileLimit ? `Choose at most ${fileLimit} files at a time.` : "";
    if (!form.failure) form.inputs.push(...more.map((one) => ({...one, key: idempotencyKey()})));
    redraw();
  };
  /** @param {File[]} files */
  const addFiles = (files) => add(files.map((file) => ({name: file.name, file})));
  /** @param {Input} one */
  const remove = (one) => {
    form.inputs = form.inputs.filter((other) => other !== one);
    redraw();
  };
  /** @param {SubmitEvent} event */
  async function onsubmit(event) {
    event.preventDefault();
    if (form.progress) return;
    const values = [...new FormData(/** @type {HTMLFormElement} */ (event.target))].filter(([, value]) => value);
    const parameter = values.map((pair) => pair.join("="));
    const view = location.hash.split("?")[0];
    form.failure = !form.inputs.length && tool.input === "required" ? "Choose at least one file." : "";
    /** @type {Input[]} */
    const inputs = form.inputs.length || form.failure ? [...form.inputs] : [{name: "", key: form.key}];
    for (const [index, one] of inputs.entries()) {
      // If the input is optional, the server would take an empty body for a run without input.
      if (one.file?.size === 0) {
        one.failure = "The file is empty; choose a file that has content.";
        continue;
      }
      form.progress = one.file ? `Uploading ${index + 1} of ${inputs.length}…` : "Starting…";
      redraw();
      try {
        const resource =
          path`functions/${tool.id}/calls` + queryText({parameter, sample: one.sample, fileName: one.file?.name});
        const {call} = await send("POST", resource, one.file, {headers: {"Idempotency-Key": one.key}});
        form.key = idempotencyKey();
        remove(one);
        if (location.hash.split("?")[0] === view) setQuery({call: call.id});
      } catch (error) {
        (one.name ? one : form).failure = asProblem(error).message;
      }
    }
    form.progress = "";
    redraw();
  }
  const samples = tool.samples?.map((sample) => button(sample, () => add([{name: sample, sample}])));
  const files = tool.input !== "none" && [
    h(
      "div.drop",
      null,
      h("strong", null, "Drop files here"),
      h("span.muted", null, "Each file is processed on its own."),
      filePicker("Choose files", addFiles),
    ),
    samples && h("div.actions", null, h("span.muted", null, "Or try a sample:"), samples),
  ];
  const chosen = form.inputs.map((one) =>
    h(
      "li",
      {key: one.key},
      h(
        "span",
        null,
        one.name,
        one.file && h("small", null, ` ${bytes(one.file.size)}`),
        one.failure && h("div.tone.bad", {role: "alert"}, sentence(one.failure)),
      ),
      button("Remove", () => remove(one), "quiet"),
    ),
  );
  const parameters = tool.parameters?.map((one) => input(field(one), one.type === "integer" ? {step: 1} : {}));
  const failure = h("div", {role: "alert"}, form.failure && notice("bad", sentence(form.failure)));
  const run = h(
    "button.button.primary",
    {"aria-disabled": `${!!form.progress}`},
    form.inputs.length > 1 ? `Run ${form.inputs.length} files` : "Run",
  );
  return h(
    "form",
    {onsubmit, ...(files && dropTarget(addFiles))},
    card("Input", [
      h("div.fields.padded", null, files, chosen.length > 0 && h("ul.files", null, chosen), parameters, failure),
      h("footer.actions", null, h("span.muted", {role: "status"}, form.progress), run),
    ]),
  );
}

/** @param {Wire.FunctionCall} call */
function results(call) {
  if (call.output) return notice("good", "The results are stored", h("code", null, call.output));
  const expiry = call.resultsExpireUnixSeconds;
  if (expiry && expiry < now()) return notice("plain", "The results have expired", "Run the tool again to get them.");
  const reminder = expiry && h("p.muted", null, "Download what you need. The results expire ", fullMoment(expiry), ".");
  const resource = path`functions/${call.function}/calls/${call.id}/results`;
  /** @param {string} folder */
  const archive = (folder) => (folder ? undefined : downloadAddress(resource.replace(/s$/, "")));
  return [fileBrowser({name: "Results", resource, archive, isResult: true}), reminder];
}

/** @param {Wire.FunctionCall} call */
const inputsOf = ({inputs, inputCount = 0, name}) =>
  inputs ? inputs[0] + (inputCount > 1 ? ` and ${count(inputCount - 1, "other")}` : "") : name;

/**
 * The labels and values of a call's parameters. The form beside it may show other values.
 * @param {Wire.Function} tool
 * @param {Wire.FunctionCall} call
 */
function valuesOf({parameters: declared = []}, {parameters = {}}) {
  const values = Object.entries(parameters).sort(([a], [b]) => a.localeCompare(b));
  if (!values.length && declared.length) return [["Parameters", "Not available"]];
  return values.map(([name, value]) => {
    const isBoolean = declared.some((one) => one.name === name && one.type === "boolean");
    return [labelOf(name), (isBoolean && {true: "Yes", false: "No"}[value]) || value || "(empty)"];
  });
}

/**
 * The tool's own words are shown as they are.
 * @param {Wire.FunctionCall} call
 */
const noteOf = (call) => (call.failureMessage ? call.message : sentence(call.message));

/**
 * @param {Wire.Function} tool
 * @param {string | undefined} id
 */
function resultCard(tool, id) {
  if (!id) return card("Result", empty("No result yet", "Start a run, or choose an earlier one below."));
  /** @param {Wire.FunctionCallReply} reply */
  const content = ({call = {}}) =>
    h(
      "div.fields.padded",
      null,
      h(
        "div.actions",
        {role: "status"},
        badge(call.state),
        call.name,
        call.place && h("small", null, `Place: ${call.place}`),
      ),
      facts({"Input file": call.inputs && inputsOf(call), ...Object.fromEntries(valuesOf(tool, call))}),
      call.warning && notice("warning", sentence(call.warning)),
      call.state === "completed" && results(call),
      call.state !== "completed" &&
        notice(
          hasEnded(call) ? "bad" : "notice",
          hasEnded(call) ? "This run did not complete" : "Working on it",
          noteOf(call),
        ),
      tool.mayManage && link("jobs", call.id, "Show the job and its log"),
    );
  return card("Result", loaded(read(path`functions/${tool.id}/calls/${id}`, {}, {...freshness, job: id}), content));
}

/** @type {(tool: Wire.Function) => Column<Wire.FunctionCall>[]} */
const callColumns = (tool) => [
  {
    title: "Input",
    kind: "text",
    cell: (call) => [
      h("a", {href: addressWith({call: call.id}), onclick: () => scrollTo(0, 0)}, inputsOf(call)),
      valuesOf(tool, call).map(([label, value]) => h("div.muted", null, ` ${label}: ${value}`)),
    ],
  },
  {title: "State", cell: (call) => badge(call.state)},
  {title: "Started", cell: (call) => moment(call.arrivedUnixSeconds)},
  {
    title: "Took",
    kind: "number",
    minor: true,
    cell: (call) => (call.endedUnixSeconds ? duration(call.endedUnixSeconds - (call.arrivedUnixSeconds ?? 0)) : none),
  },
  {title: "Started by", minor: true, cell: (call) => call.caller ?? "The trigger"},
  {title: "Note", kind: "text", minor: true, cell: (call) => call.state !== "completed" && noteOf(call)},
];

/** @param {Wire.Function} tool */
function ownerActions({id, name, state, counts, runOn}) {
  const post = postTo(path`functions/${id}`);
  const retrying = {
    title: `Retry ${count(counts?.failed ?? 0, "failed run")}?`,
    text: "This includes the runs of other callers, and runs that ended with a final exit code and may fail again.",
    verb: "Retry",
  };
  const remains = runOn?.some((place) => place !== "cluster")
    ? "If this function has run in AWS, a copy of its image stays there until an administrator deletes it."
    : "";
  return [
    counts?.failed &&
      askButton("Retry failed runs", retrying, () => post("retry", "The failed runs are started again.")),
    state === "paused"
      ? actButton("Resume", () => post("resume", `${name} is resumed.`))
      : actButton("Pause", () => post("pause", `${name} is paused.`)),
    removeButton(name, path`functions/${id}`, `${name} is being removed.`, {text: remains, list: "catalogue"}),
  ];
}

/** @type {RoutedView} */
export function functionView({name, query}) {
  const shown = read(path`functions/${name}`, {}, freshness);
  /** @type {Wire.Function | undefined} */
  const one = shown.data?.function;
  return {
    title: one?.title ?? one?.name ?? name,
    status: one?.state !== "active" && badge(one?.state, "warning"),
    note: one?.description,
    actions: one?.mayManage && ownerActions(one),
    body: loaded(shown, ({function: tool}) => [
      tool.message && notice("warning", sentence(tool.message)),
      h("div.halves.editor", null, tool.mayCall && runCard(tool), resultCard(tool, query.call)),
      loaded(read(path`functions/${tool.id}/calls`, {}, freshness), ({calls}) =>
        tableCard("Recent runs", callColumns(tool), calls),
      ),
      tool.mayManage && ownerDetails(tool),
    ]),
  };
}
