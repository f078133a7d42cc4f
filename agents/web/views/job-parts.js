// How jobs appear in several views.

import {h} from "../dom.js";
import {capitalized, duration, message, moment, none, now, number, sentence, words} from "../format.js";
import {read} from "../live.js";
import {badge, gauge, link} from "../parts.js";

/** @param {{state?: string}} job */
export const hasEnded = ({state = ""}) => ["completed", "failed", "cancelled"].includes(state);

/**
 * Whether a batch system runs the job, which then has no container.
 * @param {Wire.JobShowReply} reply
 */
export const isMirrored = ({specificationJson}) => "batchScript" in JSON.parse(specificationJson || "{}");

/**
 * The state, or `held`, `paused` or `scheduled`.
 * @param {Wire.JobSummary} job
 */
function stateOf(job) {
  if (job.halt && job.state !== "unknown" && !hasEnded(job)) return job.halt;
  return job.state === "queued" && job.counts?.nextTurnUnixSeconds ? "scheduled" : job.state;
}

/** @param {Wire.JobSummary} job */
export function stateBadge(job) {
  const note = job.nodeSuspect ? "node suspect" : job.warnings && "warning";
  return note ? badge(`${stateOf(job)}, ${note}`, "warning") : badge(stateOf(job));
}

/** @type {Record<string, [string, Tone]>} */
const conditions = {
  ontime: ["on time", "good"],
  overprogress: ["ahead", "good"],
  underprogress: ["behind", "warning"],
  atrisk: ["at risk", "bad"],
  missed: ["missed", "bad"],
  met: ["met", "good"],
};

/**
 * How a job stands to its deadline.
 * @param {Wire.JobSummary} job
 * @returns {[string, Tone]}
 */
export const conditionOf = (job) => conditions[job.condition?.toLowerCase() ?? ""] ?? ["", "plain"];

/**
 * Services and functions are jobs too, but have views of their own.
 * @param {Wire.JobSummary} job
 */
export const sectionOf = (job) =>
  (!job.parentId && !hasEnded(job) && {service: "services", function: "catalogue"}[job.kind ?? ""]) || "jobs";

/**
 * Links by ID, since names are used again.
 * @param {Wire.JobSummary} job
 */
export const jobLink = (job) => link(sectionOf(job), job.id, job.name);

/** @param {Wire.JobSummary} job */
export const isJob = ({kind}) => kind !== "service" && kind !== "function";

const [enoughJobs, pageLimit] = [25, 10];

/**
 * A search of jobs without services and functions. It reads further pages if those have filled the first.
 * @param {Query} query
 * @param {import("../live.js").Freshness} freshness
 * @returns {{data?: Wire.JobSearchReply, problem?: Problem}}
 */
export function readJobs(query, freshness, pageToken = "") {
  /** @type {Wire.JobSummary[]} */
  const jobs = [];
  let next = pageToken;
  for (let pages = 0; pages < pageLimit && jobs.length < enoughJobs && (next || !pages); pages++) {
    const found = read("jobs", {...query, pageToken: next}, freshness);
    if (!found.data && !jobs.length) return found;
    if (!found.data) break;
    jobs.push(...(found.data.jobs ?? []).filter(isJob));
    next = found.data.nextPageToken;
  }
  return {data: {jobs: jobs.length ? jobs : undefined, nextPageToken: next}};
}

/**
 * What it is, unless it is a plain job.
 * @param {Wire.JobSummary} job
 */
export function kindOf(job) {
  if (!isJob(job)) return job.counts ? `${job.kind}` : "service instance";
  return job.counts?.nextTurnUnixSeconds ? "schedule" : "";
}

/**
 * Why it waits, has failed or has a warning.
 * @param {Wire.JobSummary} job
 */
export function reasonOf(job) {
  const isStuck =
    ["failed", "queued", "suspended", "unknown"].includes(job.state ?? "") && stateOf(job) !== "scheduled";
  return (!hasEnded(job) && job.waitsFor) || (isStuck && job.message) || job.warnings?.[0] || "";
}

/** @param {Wire.JobSummary} job */
const nameAndKind = (job) => [jobLink(job), kindOf(job) && h("small", null, ` ${kindOf(job)}`)];

/** @param {Wire.JobSummary} job */
export const explainedName = (job) =>
  h(
    "span",
    null,
    nameAndKind(job),
    reasonOf(job) && h("small.reason", {title: reasonOf(job)}, sentence(reasonOf(job))),
  );

/** @param {Wire.JobCounts} counts */
export function countsText({done = 0, failed = 0, skipped = 0, left = 0}) {
  const parts = Object.entries({done, failed, skipped, left}).filter(([, amount]) => amount);
  return parts.map(([name, amount]) => `${number(amount)} ${name}`).join(", ");
}

/** @param {Wire.JobSummary} job */
export function progress(job) {
  if (!isJob(job)) return none;
  if (job.counts) {
    const {done = 0, failed = 0, skipped = 0, left = 0, nextTurnUnixSeconds: next} = job.counts;
    const all = done + failed + skipped + left;
    if (next) return ["Next ", moment(next)];
    return all ? gauge(done / all, `${number(done)} of ${number(all)}`, 1 - left / all) : none;
  }
  return (job.progress ?? 0) < 0 || !job.startedUnixSeconds || hasEnded(job)
    ? none
    : gauge(Math.min(1, job.progress ?? 0));
}

/** @param {Wire.JobSummary} job */
export function deadline(job) {
  const [text, tone] = conditionOf(job);
  if (!job.deadlineUnixSeconds) return none;
  if (hasEnded(job)) return h(`span.tone.${tone}`, null, capitalized(text) || none);
  return [moment(job.deadlineUnixSeconds), text && h(`span.tone.${tone}`, null, ` · ${text}`)];
}

/** @param {Wire.Estimate | undefined} estimate */
export function expectedStart(estimate) {
  if (!estimate) return "";
  if (!estimate.startUnixSeconds) return "Not as things are";
  return estimate.startUnixSeconds <= now()
    ? "Now"
    : [estimate.isRough && "roughly ", moment(estimate.startUnixSeconds)];
}

/** @param {Wire.JobSummary} job */
export const runTime = ({startedUnixSeconds: start, endedUnixSeconds: end}) =>
  start && (end ?? Math.max(start, now())) - start;

/** @param {Wire.JobSummary} job */
export const place = ({node, memberNodes = []}) =>
  memberNodes.length > 1 ? `${memberNodes.length} nodes` : link("nodes", node ?? memberNodes[0]);

/** @type {Record<string, Column<Wire.JobSummary>>} */
export const column = {
  name: {title: "Name", cell: nameAndKind, csv: (job) => job.name, sort: "name"},
  state: {title: "State", cell: stateBadge},
  progress: {title: "Progress", cell: progress, minor: true},
  deadline: {title: "Deadline", cell: deadline, minor: true},
  user: {title: "User", cell: (job) => job.user, minor: true},
  node: {title: "Node", cell: (job) => place(job) || none, minor: true},
  vcpus: {
    title: "vCPUs",
    kind: "number",
    minor: true,
    cell: (job) => (job.allocationVcpus && !hasEnded(job) ? number(job.allocationVcpus) : none),
  },
  time: {
    title: "Run time",
    kind: "number",
    minor: true,
    cell: (job) => (runTime(job) ? duration(runTime(job)) : none),
  },
  submitted: {title: "Submitted", cell: (job) => moment(job.submittedUnixSeconds), sort: "submitted"},
};

/** @type {Record<string, Tone>} */
const tones = {
  completed: "good",
  deadlineMet: "good",
  deadlineSafe: "good",
  failed: "bad",
  refused: "bad",
  deadlineMissed: "bad",
  deadlineAtRisk: "warning",
  warned: "warning",
  retried: "warning",
  preempted: "warning",
  migrated: "notice",
  restored: "notice",
  checkpointed: "notice",
};

/**
 * @param {(time: number) => string} write
 * @returns {Column<Wire.Decision>[]}
 */
export const decisionColumns = (write) => [
  {title: "Time", cell: (decision) => moment(decision.timeUnixSeconds, write)},
  {title: "Event", minor: true, cell: ({kind = ""}) => badge(words(kind), tones[kind] ?? "plain")},
  {title: "What happened, and why", kind: "text", cell: (decision) => message(decision.sentence)},
];
