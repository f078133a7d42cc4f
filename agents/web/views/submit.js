// Submitting a file. The cluster checks it while the user types.

import {asProblem, idempotencyKey, maySubmit, queryText, request, send} from "../api.js";
import {actButton, toast} from "../dialog.js";
import {byId, h, redraw} from "../dom.js";
import {bytes, capitalized, count, duration, fullMoment, message, number, sentence} from "../format.js";
import {keep} from "../live.js";
import {button, card, dropTarget, empty, facts, filePicker, input, link, notice} from "../parts.js";
import {address} from "../route.js";
import {expectedStart} from "./job-parts.js";

const fileLimit = 1 << 20;
// Each plan sends the attachments again, so larger ones are sent only on request.
const attachmentLimit = 4 << 20;

const example = `name: hello
image: debian:12-slim
command: [sh, -c, "i=0; while [ $i -lt 20000000 ]; do i=$((i+1)); done; echo done"]
resources: {cpus: 1, memory: 256MiB}
objective: {cpuTime: 60s, deadline: 3m}
`;

/** @type {Record<string, {resource: string, plan?: string, verb: string}>} */
const kinds = {
  job: {resource: "jobs", plan: "plan", verb: "Submit job"},
  service: {resource: "services", plan: "service-plan", verb: "Apply service"},
  function: {resource: "functions", verb: "Apply function"},
};

const blank = () => ({
  text: "",
  fileName: "",
  kind: "",
  image: "",
  force: false,
  accept: /** @type {string[]} */ ([]),
  attachments: /** @type {File[]} */ ([]),
  key: idempotencyKey(),
  isChecking: false,
  isSending: false,
  /** @type {{reply?: any, problem?: Problem}} */
  answer: {},
});

// It may hold secrets, so it is kept in memory only.
let draft = blank();
let planning = new AbortController();

function kindOf({kind, text} = draft) {
  if (kind) return kind;
  if (/^(\{\s*| *)"function"\s*:|^functions?\s*:/m.test(text)) return "function";
  return /^(\{\s*| *)"(service|stack)"\s*:|^(services?|stack)\s*:|^kind:\s*Deployment|^\s*type\s*=\s*"service"/m.test(
    text,
  )
    ? "service"
    : "job";
}

/**
 * The address and the body of a request with the draft.
 * @param {string} resource
 * @returns {[string, FormData]}
 */
function withDraft(resource, allowInfeasible = false) {
  const {text, fileName, image, accept, attachments} = draft;
  const body = new FormData();
  body.append("file", new Blob([text]), fileName || "job");
  for (const file of attachments) body.append("attachment", file, file.name);
  const query = {fileName, image, accept, allowInfeasible, utcOffsetMinutes: -new Date().getTimezoneOffset()};
  return [resource + queryText(query), body];
}

/** Replaces another system's file by the same as a Godwit job file. */
async function convert() {
  const [resource, body] = withDraft("convert");
  change({text: await (await request(resource, {method: "POST", body})).text(), fileName: "", accept: []});
  Object.assign(byId("file"), {value: draft.text});
}

async function plan(signal = planning.signal) {
  const resource = kinds[kindOf()].plan;
  if (!resource || signal.aborted) return;
  draft.isChecking = true;
  redraw();
  const answer = await send("POST", ...withDraft(resource), {signal}).then(
    (reply) => ({reply}),
    (error) => ({problem: asProblem(error)}),
  );
  if (signal.aborted) return;
  Object.assign(draft, {answer, isChecking: false});
  redraw();
}

const hasLargeAttachments = () => draft.attachments.reduce((sum, file) => sum + file.size, 0) > attachmentLimit;

/** @param {Partial<typeof draft>} changes */
function change(changes) {
  Object.assign(draft, changes, {key: idempotencyKey()});
  planning.abort();
  planning = new AbortController();
  draft.isChecking = !!draft.text.trim() && !!kinds[kindOf()].plan && !hasLargeAttachments();
  if (draft.isChecking) setTimeout(plan, 300, planning.signal);
  else draft.answer = {};
  redraw();
}

/**
 * Opens the view with a job's file.
 * @param {string} json
 */
export function editAsNew(json) {
  draft = blank();
  change({text: JSON.stringify(JSON.parse(json || "{}"), null, 2)});
  location.hash = address("submit");
}

/**
 * The first file is the job file, and the others are files that it names.
 * @param {File[]} files
 */
async function open([file, ...attachments]) {
  if (!file) return;
  if (file.size > fileLimit)
    return toast(`${file.name} is larger than 1 MiB, so it is no job file. Add it as an attachment.`, "bad");
  change({
    text: await file.text(),
    fileName: file.name,
    accept: [],
    attachments: [...draft.attachments, ...attachments],
  });
  Object.assign(byId("file"), {value: draft.text});
}

/** @param {Event} event */
async function onsubmit(event) {
  event.preventDefault();
  if (draft.isSending) return;
  const kind = kindOf();
  planning.abort();
  planning = new AbortController();
  Object.assign(draft, {isSending: true, isChecking: false});
  redraw();
  try {
    const headers = {"Idempotency-Key": draft.key};
    const reply = await send("POST", ...withDraft(kinds[kind].resource, draft.force), {headers});
    const results = reply.results ?? [reply];
    // A stack follows its services.
    const isStack = !!results.at(-1).service?.isStack;
    const result = results.at(isStack ? -1 : 0);
    const made = result.service ?? result.function ?? result;
    const section = {service: "services", function: "catalogue"}[kind] ?? "jobs";
    toast(`${isStack ? "Stack" : capitalized(kind)} ${made.name} is ${kind === "job" ? "submitted" : result.change}.`);
    for (const text of warningsOf(reply)) toast(text, "warning");
    draft = blank();
    location.hash = address(section, results.length > 1 && !isStack ? "" : made.id);
  } catch (error) {
    Object.assign(draft, {answer: {problem: asProblem(error)}, isSending: false});
  }
  redraw();
}

/**
 * @param {any} reply
 * @returns {string[]}
 */
const warningsOf = (reply) =>
  (reply.results ?? [reply]).flatMap((/** @type {any} */ one) => one.warnings ?? one.sizeWarning ?? []);

/** @param {number} line */
function selectLine(line) {
  const editor = /** @type {HTMLTextAreaElement} */ (byId("file"));
  const lines = editor.value.split("\n");
  const start = lines.slice(0, line - 1).reduce((sum, text) => sum + text.length + 1, 0);
  editor.focus();
  editor.setSelectionRange(start, start + (lines[line - 1]?.length ?? 0));
}

/** @param {Problem} problem */
function refusal({message: text, body}) {
  /** @type {Wire.DocumentProblem[]} */
  const problems = body.problems ?? [];
  const accept = () => change({accept: [...draft.accept, ...body.accept]});
  if (body.accept?.length)
    return notice("warning", "Godwit would run this file differently", button("Accept the differences", accept));
  if (!problems.length) return notice("bad", "Not accepted", sentence(text));
  return problems.map(({line, path, message: detail}) =>
    notice(
      "bad",
      [line && button(`Line ${line}`, () => selectLine(line), "inline"), line && path && ": ", path],
      sentence(detail),
    ),
  );
}

/** @param {Wire.WorkEstimate} estimate */
const estimateText = ({job, runs, cpuSeconds: {low, expected, high} = {}}) =>
  h("div", null, `${job}: ${duration(expected)} (${duration(low)} to ${duration(high)}), from ${count(runs, "run")}`);

/** @param {Wire.JobPlanReply} reply */
function jobPlan({name, admission = {}, node, estimate, work}) {
  /** @type {Record<string, [Tone, string]>} */
  const verdicts = {
    VERDICT_FEASIBLE: ["good", "The deadline can be met"],
    VERDICT_FEASIBLE_AFTER_SCALING: ["good", "The deadline can be met after starting machines"],
    VERDICT_INFEASIBLE: ["bad", admission.deadlineUnixSeconds ? "The deadline cannot be met" : "The job cannot start"],
  };
  const [tone, title] = verdicts[admission.verdict ?? ""] ?? ["good", "The file is valid"];
  return [
    notice(tone, title, message(admission.reason)),
    facts({
      Name: name,
      Node: link("nodes", node),
      Start: estimate ? expectedStart(estimate) : node && "At once",
      "Predicted end": fullMoment(admission.predictedEndUnixSeconds),
      Deadline: fullMoment(admission.deadlineUnixSeconds),
      vCPUs:
        admission.requiredVcpus &&
        `${number(admission.requiredVcpus)} required, ${number(admission.availableVcpus)} available`,
      "Estimated CPU time": work?.map(estimateText),
    }),
  ];
}

/** @param {Wire.ServiceApplyReply} reply */
const servicePlan = ({service, change: result, version, changedKeys, newVolumes}) =>
  notice(
    "good",
    `${service?.isStack ? "Stack" : "Service"} ${service?.name} would be ${result}`,
    `Version ${version}`,
    changedKeys && `Changes: ${changedKeys.join(", ")}`,
    newVolumes && `Volumes: ${newVolumes.join(", ")}`,
  );

function answer() {
  const {reply, problem} = draft.answer;
  if (!reply && !problem) {
    if (!draft.text.trim()) {
      return empty(
        "Nothing to check yet",
        "Godwit checks the file and its deadline while you type.",
        button("Use an example", () => change({text: example})),
      );
    }
    if (!kinds[kindOf()].plan) return empty("A function is checked when you apply it");
    return draft.isChecking
      ? empty("Checking…")
      : empty(
          "Not checked yet",
          "Checking uploads the attachments.",
          button("Check", () => plan()),
        );
  }
  /** @type {string[]} */
  const remarks = [...((reply ?? problem?.body)?.remarks ?? []), ...warningsOf(reply ?? {})];
  return h(
    "div.stack.padded",
    null,
    problem
      ? refusal(problem)
      : (reply.results ?? [reply]).map((/** @type {any} */ one) => (one.service ? servicePlan(one) : jobPlan(one))),
    remarks.map((text) => notice("plain", sentence(text))),
  );
}

/** @returns {View} */
export function submit() {
  if (!maySubmit())
    return {
      title: "Submit",
      body: card("Not allowed", empty("Submitting needs the role submit", "Ask an administrator.")),
    };
  keep("leaving with a draft", (signal) =>
    addEventListener("beforeunload", (event) => draft.text && event.preventDefault(), {signal}),
  );
  /** @param {(value: any) => Partial<typeof draft>} changes */
  const on = (changes) => ({
    oninput: (/** @type {{target: HTMLInputElement}} */ {target}) =>
      change(changes(target.type === "checkbox" ? target.checked : target.value)),
  });
  const editor = h("textarea", {
    id: "file",
    "aria-label": "Job file",
    placeholder: "Paste or drop a job file.\nFiles of Slurm, PBS, Kubernetes and Nomad work too.",
    spellcheck: "false",
    wrap: "off",
    required: true,
    value: draft.text,
    ...on((text) => (text ? {text} : {text, fileName: "", accept: []})),
  });
  const attached = draft.attachments.map((file) => {
    const remove = () => change({attachments: draft.attachments.filter((other) => other !== file)});
    return h("li", null, `${file.name}, ${bytes(file.size)}`, button("Remove", remove, "quiet"));
  });
  /** @type {[string, string][]} */
  const options = [
    ["", `Detected: ${kindOf({...draft, kind: ""})}`],
    ["job", "Job"],
    ["service", "Service or stack"],
    ["function", "Function"],
  ];
  const settings = h(
    "div.filters",
    null,
    input(
      {name: "kind", label: "Run as", value: draft.kind, options},
      on((kind) => ({kind})),
    ),
    input(
      {name: "image", label: "Image, if the file names none", value: draft.image},
      on((image) => ({image})),
    ),
  );
  const footer = h(
    "footer.actions",
    null,
    input(
      {name: "force", label: "Accept it even if it is infeasible", type: "checkbox", value: draft.force},
      on((force) => ({force})),
    ),
    h(
      "button.button.primary",
      {"aria-disabled": `${draft.isSending}`},
      draft.isSending ? "Sending…" : kinds[kindOf()].verb,
    ),
  );
  const pickers = [
    draft.text && kindOf() === "job" && actButton("Convert", convert, "quiet"),
    filePicker("Open a file", open, false),
    filePicker("Attach", (files) => change({attachments: [...draft.attachments, ...files]})),
  ];
  return {
    title: "Submit",
    note: "A job, array, schedule, workflow, service, stack or function. Attach the local files that it names.",
    body: h(
      "form.halves.editor",
      {onsubmit, ...dropTarget(open)},
      card("File", [editor, attached.length > 0 && h("ul.files", null, attached), settings, footer], pickers),
      card("Plan", h("div", {role: "status", "aria-busy": `${draft.isChecking}`}, answer())),
    ),
  };
}
