// One job.

import {downloadAddress, mayChange, maySubmit, path, send, stream, timeout} from "../api.js";
import {lineChart} from "../charts.js";
import {actButton, askButton, removeButton} from "../dialog.js";
import {h} from "../dom.js";
import {datasetFiles} from "../files.js";
import {
  bytes,
  capitalized,
  count,
  dateTime,
  duration,
  fullMoment,
  message,
  moment,
  none,
  now,
  number,
  percent,
  sentence,
  words,
} from "../format.js";
import {graph} from "../graph.js";
import {read} from "../live.js";
import {containerChoice, jobLogCard} from "../log.js";
import {badge, card, empty, facts, link, links, loaded, meter, notice, tabs, tile, tiles} from "../parts.js";
import {address} from "../route.js";
import {actionColumn, filters, tableCard} from "../table.js";
import {terminalCard} from "../terminal.js";
import {jobActions} from "./job-actions.js";
import {
  column,
  conditionOf,
  countsText,
  decisionColumns,
  expectedStart,
  hasEnded,
  isJob,
  isMirrored,
  kindOf,
  place,
  progress,
  runTime,
  sectionOf,
  stateBadge,
} from "./job-parts.js";
import {jobList} from "./jobs.js";
import {lineage} from "./lineage.js";

/** @type {Column<Wire.JobSummary>[]} */
const memberColumns = [
  {...column.name, sort: undefined},
  column.state,
  {...column.node, minor: false},
  {title: "Address", minor: true, cell: (member) => member.address ?? none},
  {title: "CPU time", kind: "number", minor: true, cell: (member) => duration(member.consumedCpuSeconds ?? 0)},
  {title: "Output", cell: (member) => h("a", {href: address("jobs", member.id, {tab: "log"})}, "Log")},
];

/** @param {Wire.JobSummary} job A mirrored job. */
function batchJob({stateReason: {code, names = {}, numbers = {}} = {}}) {
  const {cores, estimatedStartUnixSeconds: start} = numbers;
  return (
    code === "mirrored" &&
    !!names.batchJob &&
    notice(
      "notice",
      `Batch job ${names.batchJob} is ${names.batchState}`,
      names.batchReason && `Reason: ${names.batchReason}`,
      start && ["Estimated start: ", moment(start)],
      !!cores && count(cores, "core"),
    )
  );
}

/**
 * Why the job waits, what went wrong, or where it is going.
 * @param {Wire.JobShowReply} reply
 */
function situation({job = {}, migration, exit}) {
  const {estimate, waitsFor, outputWarning, warnings = [outputWarning]} = job;
  const waits = !hasEnded(job) && (waitsFor || (job.state === "queued" && !job.counts?.nextTurnUnixSeconds));
  const outlook = estimate && [
    `Position ${estimate.position} in the queue. Expected start: `,
    expectedStart(estimate),
    ".",
  ];
  const overtaken = estimate?.overtakenBy && `Overtaken by ${estimate.overtakenBy.join(", ")}.`;
  const since =
    !job.startedUnixSeconds && ` for ${duration(Math.max(1, Math.round(now() - (job.submittedUnixSeconds ?? 0))))}`;
  return [
    waits && notice("notice", ["Waiting", since], sentence(waitsFor || job.message), outlook, overtaken),
    batchJob(job),
    job.state === "failed" &&
      notice(
        "bad",
        "The job has failed",
        sentence(job.message || exit),
        !job.counts && h("a", {href: address("jobs", job.id, {tab: "log"})}, "Show its log"),
      ),
    migration &&
      notice("notice", `Migrating from ${migration.from} to ${migration.to}`, capitalized(words(migration.phase))),
    warnings[0] && notice("warning", "Warning", ...warnings.map(sentence)),
  ];
}

/** @param {Wire.JobShowReply} reply */
function figures({job = {}, memoryLimitBytes: limit, memoryPeakBytes: peak}) {
  if (job.counts) {
    const {done, failed, skipped, left} = job.counts;
    return tiles(
      tile("Done", number(done)),
      tile("Failed", number(failed)),
      tile("Skipped", number(skipped)),
      tile("Running or waiting", number(left)),
    );
  }
  if (!job.startedUnixSeconds) return;
  const {consumedCpuSeconds: cpu = 0, desiredCpuSeconds: desired, slackSeconds: slack = 0, progress: done = 0} = job;
  const [condition, tone] = conditionOf(job);
  const isLive = !hasEnded(job);
  const memory = isLive ? job.memoryBytes : peak;
  const required = isLive && desired && job.deadlineUnixSeconds ? `${duration(desired)} required by now` : "consumed";
  const margin = job.predictedEndUnixSeconds && `${duration(slack)} ${slack < 0 ? "late" : "to spare"}`;
  return tiles(
    tile(
      "CPU time",
      duration(cpu),
      done < 0 || !isLive ? required : `${percent(done)} done, ${required}`,
      done >= 0 && isLive && meter(done),
    ),
    job.deadlineUnixSeconds
      ? tile("Deadline", h(`span.tone.${tone}`, null, capitalized(condition) || none), [
          "Due ",
          moment(job.deadlineUnixSeconds),
          margin && ` · ${margin}`,
        ])
      : tile(
          "Run time",
          duration(runTime(job)),
          job.longestRunSeconds ? `limit ${duration(job.longestRunSeconds)}` : "no deadline",
        ),
    isLive && tile("Allocation", `${number(job.allocationVcpus)} vCPUs`, `${number(job.usageVcpus)} used`),
    memory &&
      tile(
        isLive ? "Memory" : "Peak memory",
        bytes(memory),
        limit ? `of ${bytes(limit)}` : "no limit",
        limit && meter(Number(memory) / Number(limit)),
      ),
    job.gpuUse?.slice(0, 16).map((use) => gpuTile(use, job)),
  );
}

/**
 * @param {Wire.DeviceUse} use
 * @param {Wire.JobSummary} job
 */
function gpuTile({node, index = 0, memoryUsedBytes, memoryBytes, utilization = 0, idleSeconds}, job) {
  const load = idleSeconds ? `idle for ${duration(idleSeconds)}` : `${percent(utilization)} utilization`;
  return tile(
    node === job.node ? `GPU ${index}` : `GPU ${index} of ${node}`,
    bytes(memoryUsedBytes),
    [`of ${bytes(memoryBytes)}`, utilization >= 0 && `, ${load}`],
    meter(Number(memoryUsedBytes ?? 0) / Number(memoryBytes ?? 1)),
  );
}

/** @param {Wire.Decision} decision */
const isMigration = ({kind, reason}) => kind === "migrated" && reason?.code !== "migrationCompleted";

/** @param {Wire.JobExplainReply} reply */
function charts({job = {}, samples = [], decisions = []}) {
  if (samples.length < 2) return;
  /** @param {(sample: Wire.Sample) => number | undefined} value */
  const points = (value, scale = 1) =>
    samples.map((sample) => [sample.timeUnixSeconds ?? 0, (value(sample) ?? 0) / scale]);
  const events = decisions
    .filter((one) => isMigration(one) || one.kind === "checkpointed" || one.kind === "restored")
    .map(({kind = "", timeUnixSeconds: time = 0}) => ({time, name: capitalized(kind), style: kind}));
  const consumed = job.consumedCpuSeconds ?? 0;
  const [unit, scale] = consumed > 36_000 ? ["h", 3600] : consumed > 600 ? ["min", 60] : ["s", 1];
  const time = [{name: "Consumed", style: "series-0", points: points((one) => one.consumedCpuSeconds, scale)}];
  if (job.deadlineUnixSeconds)
    time.push({name: "Required", style: "plan", points: points((one) => one.desiredCpuSeconds, scale)});
  const cpus = [
    {name: "Used", style: "series-0", points: points((one) => one.usageVcpus)},
    {name: "Allocated", style: "series-1", stepped: true, points: points((one) => one.allocationVcpus)},
  ];
  return h(
    "div.halves",
    null,
    card("CPU time", lineChart(unit, time, events)),
    card("Allocation", lineChart("vCPUs", cpus, events)),
  );
}

/** @param {Wire.JobGraphReply} reply */
function dependencies({jobs = [], isCut}) {
  /** @type {Column<Wire.GraphJob>[]} */
  const columns = [
    {title: "Job", cell: (job) => link("jobs", job.id, job.name) || job.name},
    {title: "State", cell: (job) => badge(job.state)},
    {
      title: "Waits for",
      kind: "text",
      cell: ({after = []}) => after.map(({job, on}) => `${job} (${on})`).join(", ") || none,
    },
    {title: "Tasks", minor: true, cell: (job) => (job.counts ? countsText(job.counts) : none)},
  ];
  if (!jobs.some((job) => job.after)) return;
  return [
    card("Graph", graph(jobs), isCut && h("small", null, "Only the first 1,000 jobs")),
    tableCard("Dependencies", columns, jobs),
  ];
}

/**
 * @param {Wire.JobShowReply} reply
 * @param {Wire.JobExplainReply | undefined} history
 */
function details({job = {}, exit, admission, checkpoints, used, steps, specificationJson}, history) {
  const moves = history?.decisions?.filter(isMigration) ?? [];
  return facts({
    ID: h("code", null, job.id),
    Number: job.number,
    "Part of": link("jobs", job.parentId),
    User: job.user,
    Account: job.account,
    Queue: job.queue,
    Reservation: job.reservation,
    Priority: job.priority,
    Node: link("nodes", job.node),
    Members: job.memberCount,
    Attempt: job.memberCount && job.incarnation,
    Address: job.address,
    Submitted: fullMoment(job.submittedUnixSeconds),
    Started: fullMoment(job.startedUnixSeconds),
    Ended: fullMoment(job.endedUnixSeconds),
    Deadline: fullMoment(job.deadlineUnixSeconds),
    "Predicted end": !hasEnded(job) && fullMoment(job.predictedEndUnixSeconds),
    "Next run": fullMoment(job.counts?.nextTurnUnixSeconds),
    Progress: job.counts && !job.counts.nextTurnUnixSeconds && progress(job),
    "Time limit": job.longestRunSeconds && duration(job.longestRunSeconds),
    Iterations: job.totalIterations && `${job.completedIterations ?? 0} of ${job.totalIterations}`,
    Step: steps && `${steps.length} of ${JSON.parse(specificationJson || "{}").steps?.length ?? steps.length}`,
    Retries: job.retries,
    Checkpoints: checkpoints?.length,
    Migrations: moves.length && [`${moves.length}, the last `, moment(moves.at(-1)?.timeUnixSeconds)],
    Status: job.state !== "failed" && !job.waitsFor && sentence(job.message),
    Exit: capitalized(exit),
    "Peak vCPUs": used?.peakVcpus && number(used.peakVcpus),
    Suggested: used?.suggestion,
    "Forecast at submission": job.deadlineUnixSeconds && admission?.reason && message(admission.reason),
  });
}

/**
 * @param {Wire.JobSummary} job
 * @returns {Column<Wire.Checkpoint>[]}
 */
function checkpointColumns(job) {
  /** @param {Wire.Checkpoint} checkpoint */
  const actions = ({generation}) => {
    const resource = path`jobs/${job.id}/checkpoints/${generation}`;
    const verify = async () => {
      /** @type {Wire.HolderCheck[]} */
      let holders = [];
      /** @param {Wire.CheckpointVerifyReply} reply */
      const receive = (reply) => {
        holders = reply.holders ?? [];
      };
      await stream(`${resource}/verify`, timeout(3600), receive, {method: "POST"});
      const bad = holders.filter(({state}) => state !== "good");
      if (bad.length) throw new Error(bad.map(({node, state, problem}) => `${node}: ${problem ?? state}`).join(" "));
      return `Checkpoint ${generation} is intact on ${count(holders.length, "node")}.`;
    };
    const question = {title: `Delete checkpoint ${generation}?`, danger: true, style: "quiet"};
    return [
      actButton("Verify", verify, "quiet"),
      h("a.button.quiet", {href: downloadAddress(`${resource}/archive`), download: ""}, "Export"),
      askButton("Delete", question, async () => (await send("DELETE", resource)).message),
    ];
  };
  return [
    {title: "Number", cell: (one) => one.generation},
    {title: "State", cell: (one) => badge(one.state)},
    {title: "Taken", cell: (one) => moment(one.takenUnixSeconds)},
    {title: "CPU time", kind: "number", minor: true, cell: (one) => duration(one.cpuSeconds)},
    {title: "Frozen for", kind: "number", minor: true, cell: (one) => duration(one.frozenSeconds)},
    {title: "Size", kind: "number", cell: (one) => bytes(one.storedBytes), csv: (one) => Number(one.storedBytes ?? 0)},
    {title: "Copies", minor: true, cell: (one) => links("nodes", one.holders ?? [one.node ?? ""])},
    actionColumn((one) => mayChange(job) && actions(one)),
  ];
}

/** @type {Column<Wire.KeptOutput>[]} */
const keptColumns = [
  {title: "Name", cell: (output) => output.name},
  {title: "Size", kind: "number", minor: true, cell: (output) => bytes(output.sizeBytes)},
  {title: "Why", kind: "text", minor: true, cell: (output) => sentence(output.reason)},
  actionColumn(({id}) => [
    h("a.button.quiet", {href: downloadAddress(path`outputs/${id}/archive`), download: ""}, "Download"),
    actButton(
      "Store again",
      () =>
        send("POST", path`outputs/${id}/retry`).then((reply) => reply.warnings?.join(" ") ?? "The output is stored."),
      "quiet",
    ),
    removeButton("this output", path`outputs/${id}`, "The output is discarded.", {verb: "Discard"}),
  ]),
];

/** @type {Column<Wire.KeptOutput>[]} */
const keptFilesColumns = [
  {title: "Name", cell: (files) => files.name},
  {title: "Size", kind: "number", minor: true, cell: (files) => bytes(files.sizeBytes)},
  {title: "Kept until", minor: true, cell: (files) => fullMoment(files.expiresUnixSeconds)},
  actionColumn(({id}) => [
    h("a.button.quiet", {href: downloadAddress(path`outputs/${id}/archive`), download: ""}, "Download"),
    removeButton("these files", path`outputs/${id}`, "The files are discarded.", {verb: "Discard"}),
  ]),
];

/** @type {Column<Wire.FailedTasks>[]} */
const failureColumns = [
  {title: "End", cell: (tasks) => capitalized(tasks.end)},
  {title: "Count", kind: "number", cell: (tasks) => tasks.count},
  {title: "Indices", kind: "text", cell: (tasks) => tasks.indices},
];

/**
 * @param {Wire.JobShowReply} reply
 * @param {string} tab
 * @param {import("../live.js").Freshness} freshness
 */
function part(reply, tab, freshness) {
  const {job = {}} = reply;
  const history = () => read(path`jobs/${job.id}/explain`, {}, {...freshness, seconds: hasEnded(job) ? 60 : 5});
  switch (tab) {
    case "log":
      return jobLogCard(reply, !hasEnded(job));
    case "terminal": {
      const [container, fields] = containerChoice(reply);
      return terminalCard(job.id, container, fields.length > 0 && filters(fields));
    }
    case "results":
      if (!hasEnded(job)) return card("Results", empty("No results yet", "They are stored when the job ends."));
      return loaded(read(path`jobs/${job.id}/results`, {}, freshness), ({version}) =>
        card("Results", datasetFiles(version), link("datasets", version, "Show the dataset")),
      );
    case "children":
      return jobList("Children", job.id);
    case "history":
      return loaded(history(), (/** @type {Wire.JobExplainReply} */ {decisions = [], silentNodes, cutOff}) => [
        cutOff && notice("warning", sentence(cutOff)),
        silentNodes &&
          notice("warning", `The history is incomplete, because ${silentNodes.join(", ")} did not answer.`),
        tableCard("History", decisionColumns(dateTime), [...decisions].reverse(), empty("Nothing has happened yet")),
      ]);
    case "checkpoints": {
      /** @type {Wire.JobExplainReply} */
      const {checkpointRule, decisions = []} = history().data ?? {};
      const moves = decisions.filter(({kind}) => kind === "migrated" || kind === "restored").reverse();
      return [
        checkpointRule && notice("plain", message(checkpointRule)),
        tableCard(
          "Checkpoints",
          checkpointColumns(job),
          reply.checkpoints,
          empty("No checkpoints", "A job's checkpoints are deleted when it ends."),
        ),
        tableCard(
          "Migrations and restores",
          decisionColumns(dateTime),
          moves,
          empty("The job has not been migrated or restored"),
        ),
      ];
    }
    case "lineage":
      return lineage({job: job.id});
    case "file":
      return card(
        "Job file",
        h("pre.padded", null, JSON.stringify(JSON.parse(reply.specificationJson || "{}"), null, 2)),
      );
    default: {
      const measured = job.counts || job.memberCount ? undefined : history().data;
      const steps = read(path`jobs/${job.id}/graph`, {}, {topics: ["jobs"]}).data;
      return [
        (job.counts || !isMirrored(reply)) && figures(reply),
        measured && charts(measured),
        tableCard("Members", memberColumns, reply.members),
        steps && dependencies(steps),
        tableCard("Failed tasks", failureColumns, reply.failedTasks),
        job.state === "failed" &&
          mayChange(job) &&
          tableCard("Output that could not be stored", keptColumns, read("outputs", {job: job.id}).data?.outputs),
        (job.state === "failed" || job.state === "cancelled") &&
          mayChange(job) &&
          tableCard("Kept files", keptFilesColumns, read("outputs", {job: job.id}).data?.files),
        card("Details", details(reply, measured)),
      ];
    }
  }
}

/** @type {RoutedView} */
export function job({name, query: {tab = ""}}) {
  const shown = read(path`jobs/${name}`);
  /** @type {Wire.JobSummary | undefined} */
  const summary = shown.data?.job;
  if (summary && sectionOf(summary) !== "jobs") location.replace(address(sectionOf(summary), summary.id));
  const isRunning = summary?.state === "running";
  shown.freshness = {
    topics: ["jobs"],
    job: summary?.id,
    seconds: isRunning ? 3 : summary && hasEnded(summary) ? 60 : 10,
  };
  const {datasets, output} = JSON.parse(shown.data?.specificationJson || "{}");
  const hasShell = isRunning && mayChange(summary) && !isMirrored(shown.data);
  const parts = summary?.counts
    ? {"": "Summary", children: "Children", history: "History", file: "Job file"}
    : {
        "": "Summary",
        log: "Log",
        ...(output?.dataset && maySubmit() && {results: "Results"}),
        ...((hasShell || tab === "terminal") && {terminal: "Terminal"}),
        history: "History",
        ...(!isMirrored(shown.data ?? {}) && {checkpoints: "Checkpoints"}),
        ...((datasets || output?.dataset) && {lineage: "Lineage"}),
        file: "Job file",
      };
  return {
    title: summary?.name ?? name,
    status: summary && stateBadge(summary),
    note: summary && [
      isJob(summary) ? `Submitted by ${summary.user} ` : `A ${kindOf(summary)} of ${summary.user}, created `,
      moment(summary.submittedUnixSeconds),
      place(summary) && [" · on ", place(summary)],
    ],
    actions: summary && mayChange(summary) && jobActions(shown.data),
    body: loaded(shown, (reply) => [situation(reply), tabs(parts), part(reply, tab, shown.freshness)]),
  };
}
