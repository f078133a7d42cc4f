// The buttons of one job.

import {path, send} from "../api.js";
import {actButton, askButton} from "../dialog.js";
import {duration, parseBytes, parseDuration} from "../format.js";
import {button, menu} from "../parts.js";
import {address} from "../route.js";
import {hasEnded} from "./job-parts.js";
import {editAsNew} from "./submit.js";

/**
 * @param {Wire.JobSteerReply} reply
 * @param {string} success
 */
function steered(reply, success) {
  if (reply.refusals) throw new Error(reply.refusals.join(" "));
  return reply.changedCount ? success : "Nothing had to be changed.";
}

/**
 * Sends only what the user has changed.
 * @param {Wire.JobSummary} job
 */
function changeButton(job) {
  const limit = job.longestRunSeconds ? duration(job.longestRunSeconds) : "";
  /** @type {Field[]} */
  const fields = [
    {name: "priority", label: "Priority", type: "number", value: `${job.priority ?? 0}`, required: true},
    {name: "account", label: "Account", value: job.account ?? ""},
    {name: "queue", label: "Queue", value: job.queue ?? ""},
    {name: "reservation", label: "Reservation", value: job.reservation ?? ""},
    {name: "longestRunSeconds", label: "Time limit", value: limit, hint: "For example 2h 30m."},
    ...(job.counts
      ? [
          {
            name: "atOnce",
            label: "Tasks at once",
            type: "number",
            min: 0,
            value: "",
            hint: "Of an array; 0 removes the limit.",
          },
        ]
      : []),
  ];
  return askButton("Change", {title: `Change ${job.name}`, fields, verb: "Save"}, async (values) => {
    const changes = fields
      .filter(({name, value}) => values[name] !== value)
      .map(({name}) => [name, name === "longestRunSeconds" ? parseDuration(values[name]) : values[name]]);
    if (!changes.length) return;
    return steered(await send("PATCH", path`jobs/${job.id}`, Object.fromEntries(changes)), `${job.name} is changed.`);
  });
}

/** @param {Wire.JobShowReply} reply */
export function jobActions({job = {}, specificationJson = "", checkpoints}) {
  const {name, state, halt, counts} = job;
  /**
   * @param {string} verb
   * @param {object} [body]
   */
  const post = (verb, body) => send("POST", path`jobs/${job.id}/${verb}`, body);
  /**
   * @param {string} label
   * @param {string} result
   */
  const steer = (label, result) =>
    actButton(label, async () => steered(await post(label.toLowerCase()), `${name} is ${result}.`));
  const [isLive, hasContainer] = [!hasEnded(job), state === "running" && !counts];
  const copy = !job.parentId && button("Edit as a new job", () => editAsNew(specificationJson));

  /** @type {Field[]} */
  const onlyFailed = counts
    ? [{name: "onlyFailed", label: "Only what has not completed", type: "checkbox", value: true}]
    : [];
  const restart = askButton("Restart", {title: `Run ${name} again?`, fields: onlyFailed}, async (values) => {
    const reply = await post("restart", {onlyFailed: !!values.onlyFailed});
    if (reply.id) location.hash = address("jobs", reply.id);
    return reply.message;
  });
  if (!isLive) return [restart, copy];

  const migrate = askButton(
    "Migrate",
    {
      title: `Migrate ${name}`,
      text: "The job keeps its memory and continues on another node.",
      fields: [{name: "to", label: "Node or site", hint: "Leave it empty to let the cluster choose."}],
    },
    async ({to}) => (await post("migrate", {to: to.trim(), noWait: true})).message,
  );
  const checkpoint = askButton(
    "Checkpoint",
    {
      title: `Take a checkpoint of ${name}`,
      fields: [{name: "stop", label: "Suspend the job afterwards", type: "checkbox"}],
    },
    async ({stop}) => `Checkpoint ${(await post("checkpoint", {stop: !!stop})).checkpoint.generation} is taken.`,
  );
  /** @type {[string, string][]} */
  const generations = (checkpoints ?? []).map(({generation}) => [`${generation}`, `Checkpoint ${generation}`]);
  const restore = askButton(
    "Restore",
    {
      title: `Restore ${name}`,
      text: "The work since that point is repeated.",
      fields: [
        {
          name: "from",
          label: "Continue from",
          options: [["0", "The newest checkpoint"], ...generations, ["", "The beginning"]],
        },
      ],
    },
    async ({from}) => (await post("restore", from ? {generation: from} : {fromBeginning: true})).message,
  );
  const resize = askButton(
    "Resize",
    {
      title: `Resize ${name}`,
      text: "Empty fields stay as they are.",
      fields: [
        {name: "vcpus", label: "Allocation in vCPUs", type: "number", min: 0, hint: "0 lets Godwit decide again."},
        {name: "limit", label: "CPU limit in vCPUs", type: "number", min: 0, hint: "0 removes the limit."},
        {name: "memory", label: "Memory limit", hint: "For example 4GiB."},
      ],
    },
    async ({vcpus, limit, memory}) => {
      const cpuLimitVcpus = limit ? Number(limit) || -1 : undefined;
      const memoryBytes = memory ? parseBytes(memory) : undefined;
      return (await post("resize", {vcpus: vcpus ? Number(vcpus) : undefined, cpuLimitVcpus, memoryBytes})).message;
    },
  );
  const cancel = askButton(
    "Cancel job",
    {
      title: `Cancel ${name}?`,
      text: counts
        ? "All its children that have not ended are cancelled too."
        : "It gets its stop signal, and is killed after the grace period.",
      fields: [{name: "grace", label: "Grace period", hint: "For example 30s. Leave it empty for the job's own."}],
      danger: true,
    },
    async ({grace}) => `${name} is ${(await post("cancel", {graceSeconds: parseDuration(grace)})).state}.`,
  );
  return [
    halt === "held" && steer("Release", "released"),
    halt === "paused" && steer("Resume", "being resumed"),
    !halt && (state === "queued" || counts) && steer("Hold", "held"),
    counts?.nextTurnUnixSeconds && actButton("Run now", async () => (await post("trigger")).message),
    hasContainer && [checkpoint, migrate],
    state === "suspended" && restore,
    menu([
      !halt && state === "running" && steer("Pause", "being paused"),
      hasContainer && resize,
      hasContainer && checkpoints && restore,
      counts?.failed && !counts.nextTurnUnixSeconds && restart,
      changeButton(job),
      copy,
    ]),
    cancel,
  ];
}
