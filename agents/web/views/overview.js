// Problems first, then the coming deadlines, then the use of the cluster.

import {maySubmit} from "../api.js";
import {along, axis, legend, timeTicks} from "../charts.js";
import {h} from "../dom.js";
import {bytes, count, duration, moment, now, number, percent, sentence} from "../format.js";
import {read} from "../live.js";
import {badge, card, empty, link, loaded, meter, notice, tile, tiles} from "../parts.js";
import {address} from "../route.js";
import {csvButton} from "../table.js";
import {column, conditionOf, jobLink} from "./job-parts.js";

const shownDeadlines = 8;

/** @param {Wire.StatusReply} status */
function problems(status) {
  /** @type {Wire.Problem[]} */
  const details = status.problemDetails ?? (status.problems ?? []).map((text) => ({message: text}));
  const all = [
    ...details.map(({severity, message: text = "", reason}) => {
      const [, problem = text, remedy] = /^(.*?)(?:\.|;) (.+)$/s.exec(text) ?? [];
      const about = [
        reason?.node && link("nodes", reason.node, `Node ${reason.node}`),
        " ",
        reason?.job && link("jobs", reason.job, "Show the job"),
      ];
      const tone = severity === "critical" ? "bad" : "warning";
      return notice(tone, sentence(problem), remedy && sentence(remedy), (reason?.node || reason?.job) && about);
    }),
    ...(status.warnings ?? []).map((text) => notice("notice", "Recommendation", sentence(text))),
  ];
  return h("section.stack", {"aria-label": "Problems"}, !details.length && notice("good", "No problems"), all);
}

/**
 * Each bar runs from now to the predicted end, and the mark is the deadline.
 * @param {Wire.JobSummary[]} jobs
 */
function timeLine(jobs) {
  const from = now();
  const last = Math.max(from + 60, ...jobs.map((job) => job.deadlineUnixSeconds ?? 0));
  const to = from + (last - from) * 1.08;
  const rows = jobs.map((job) => {
    const [condition, tone] = conditionOf(job);
    const {predictedEndUnixSeconds: end, deadlineUnixSeconds: due = 0, slackSeconds: slack = 0} = job;
    const start = along(job.estimate?.startUnixSeconds ?? from, from, to);
    const track = h(
      "span.track",
      {"aria-hidden": "true"},
      h("span.until", {css: {width: along(due, from, to)}}),
      end && h(`span.bar.${tone}`, {css: {left: start, right: along(end, to, from)}}),
      h("i.due", {css: {left: along(due, from, to)}}),
    );
    const margin = end && ` · ${duration(slack)} ${slack < 0 ? "late" : "to spare"}`;
    const outlook = h(
      "span",
      null,
      condition ? badge(condition, tone) : badge(job.state),
      h("small", null, "Due ", moment(due), margin),
    );
    return h("li", {key: job.id}, h("span", null, jobLink(job), h("small", null, job.user)), track, outlook);
  });
  const key = legend([
    ["block good", "Predicted run"],
    ["due", "Deadline"],
  ]);
  return h("div.deadlines", null, h("ol", null, rows), h("div", null, key, axis(timeTicks(from, to))));
}

/**
 * @param {Wire.JobSummary[]} jobs
 * @param {boolean} showsAll
 */
function deadlines(jobs, showsAll) {
  const title = "Coming deadlines";
  if (!jobs.length) {
    const action = maySubmit() && h("a.button", {href: address("submit")}, "Submit a job");
    return card(
      title,
      empty("No job has a deadline", "Give a job an objective, and its predicted end appears here.", action),
    );
  }
  const end = {
    title: "Predicted end",
    cell: (/** @type {Wire.JobSummary} */ job) => moment(job.predictedEndUnixSeconds),
  };
  const isCut = !showsAll && jobs.length > shownDeadlines;
  return card(title, timeLine(isCut ? jobs.slice(0, shownDeadlines) : jobs), [
    isCut && h("a.button.quiet", {href: address("overview", "", {all: true})}, `Show ${jobs.length}`),
    csvButton(title, [column.name, column.user, column.state, end, column.deadline], () => jobs),
  ]);
}

/**
 * @param {string} label
 * @param {Wire.ResourceUse | undefined} use
 * @param {(amount: number) => string} write
 */
function resourceTile(label, use, write, unit = "") {
  const {capacity = 0, allocated = 0, used = 0} = use ?? {};
  if (!capacity) return tile(label, "None", "No node has any", meter());
  const detail = `${write(used)} of ${write(capacity)}${unit} used, ${write(allocated)} allocated`;
  return tile(label, percent(used / capacity), detail, meter(used / capacity, allocated / capacity));
}

/** @param {Wire.OverviewReply} reply */
function use({vcpus, memoryBytes, gpus, jobCounts = {}, nodeCounts = {}}) {
  const {capacity = 0, allocated = 0} = gpus ?? {};
  /**
   * @param {Record<string, number>} counts
   * @param {(state: string) => string} target
   */
  const states = (counts, target) => {
    const items = Object.entries(counts)
      .filter(([, amount]) => amount)
      .sort(([, a], [, b]) => b - a);
    return h(
      "div.states",
      null,
      items.map(([state, amount]) =>
        h("a", {key: state, href: target(state)}, h("strong", null, number(amount)), badge(state)),
      ),
    );
  };
  const hasJobs = Object.values(jobCounts).some(Boolean);
  return [
    tiles(
      resourceTile("CPU", vcpus, (amount) => number(amount, 1), " vCPUs"),
      resourceTile("Memory", memoryBytes, bytes),
      capacity
        ? tile(
            "GPUs",
            percent(allocated / capacity),
            `${Number(allocated.toFixed(2))} of ${count(capacity, "GPU")} allocated`,
            meter(allocated / capacity),
          )
        : resourceTile("GPUs", gpus, number),
    ),
    h(
      "div.halves",
      null,
      card(
        "Jobs",
        hasJobs ? states(jobCounts, (state) => address("jobs", "", {state})) : empty("No job runs or waits"),
        hasJobs && h("small", null, "With service instances and function calls"),
      ),
      card(
        "Nodes",
        states(nodeCounts, (state) => address("nodes", "", {state})),
      ),
    ),
  ];
}

/** @type {RoutedView} */
export function overview({query}) {
  const figures = read("overview", {}, {topics: ["jobs", "nodes"], seconds: 5});
  // Not awaited, because it asks other nodes.
  const status = read("status", {}, {topics: ["nodes"], seconds: 15});
  /** @type {Wire.StatusReply} */
  const {verdict, leader, nodeCount, agentVersion} = status.data ?? {};
  return {
    title: "Overview",
    status: badge(verdict),
    note: status.data
      ? [
          nodeCount ? count(nodeCount, "node") : "cut off",
          " · ",
          leader ? ["led by ", link("nodes", leader)] : "no leader",
          ` · version ${agentVersion}`,
        ]
      : "\u00a0",
    body: [
      status.data || status.problem ? loaded(status, problems) : notice("plain", "Checking the cluster…"),
      loaded(figures, (reply) => [deadlines(reply.deadlines ?? [], !!query.all), use(reply)]),
    ],
  };
}
