// The buttons of jobs.

import {asProblem, downloadAddress, isAdmin, mayChange, path, queryText, send, stream, timeout} from "../api.js";
import {actButton, askButton, show} from "../dialog.js";
import {h} from "../dom.js";
import {count, decoded, duration, parseBytes, parseDuration} from "../format.js";
import {printable} from "../log.js";
import {button, menu} from "../parts.js";
import {address} from "../route.js";
import {download} from "../table.js";
import {tarOf} from "../tar.js";
import {hasEnded, isMirrored} from "./job-parts.js";
import {editAsNew} from "./submit.js";

const outputLimit = 64 << 10;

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

/** @param {Wire.JobSummary} job */
function commandButton({id, name}) {
  const fields = [
    {name: "line", label: "Command", required: true, hint: "For example: ls -l /tmp. No shell reads it."},
  ];
  const question = {
    title: `Run a command in ${name}`,
    text: "It gets no input, and may take a minute.",
    fields,
    verb: "Run",
  };
  return askButton("Run a command", question, async ({line}) => {
    const command = [...line.matchAll(/"([^"]*)"|'([^']*)'|\S+/g)].map(
      ([word, double, single]) => double ?? single ?? word,
    );
    let [output, end] = ["", "It has not ended within a minute."];
    /** @param {Wire.PortConnectReply} reply */
    const receive = ({data = "", errorData = "", isLast, exitCode = 0}) => {
      output = (output + atob(data) + atob(errorData)).slice(-outputLimit);
      if (isLast) end = `Exit code ${exitCode}`;
    };
    const signal = timeout(60);
    const options = {method: "POST", headers: {"Content-Type": "application/json"}, body: JSON.stringify({command})};
    await stream(path`jobs/${id}/exec`, signal, receive, options).catch((error) => {
      if (!signal.aborted) throw error;
    });
    show(line, [
      h("pre", {tabindex: 0}, decoded(output).split("\n").map(printable).join("\n")),
      h("p.muted", null, end),
    ]);
  });
}

/** @param {Wire.JobSummary} job */
function filesButton({id, name}) {
  const fields = [{name: "folder", label: "Folder in the container", required: true}];
  const question = {title: `Download files of ${name}`, text: "The container must have tar.", fields, verb: "Download"};
  return askButton("Download files", question, async (values) =>
    download(downloadAddress(path`jobs/${id}/files`, values)),
  );
}

/** @param {Wire.JobSummary} job */
function uploadButton({id, name}) {
  const fields = [
    {name: "file", label: "File", type: "file", required: true},
    {name: "folder", label: "Folder in the container", required: true},
  ];
  const text = "A file of the same name is replaced. The container must have tar.";
  return askButton(
    "Upload a file",
    {title: `Copy a file into ${name}`, text, fields, verb: "Upload"},
    async (values) => {
      const file = /** @type {File} */ (/** @type {unknown} */ (values.file));
      await send("PUT", path`jobs/${id}/files` + queryText({folder: values.folder}), tarOf([file]));
      return `${file.name} is copied.`;
    },
  );
}

/**
 * Imports a checkpoint into a job, or as a new job.
 * @param {string} [into]
 */
export function importButton(into) {
  if (!isAdmin()) return false;
  const fields = [
    {name: "file", label: "Exported checkpoint", type: "file", required: true},
    ...(into ? [] : [{name: "name", label: "Name of the new job", hint: "Leave it empty for the original name."}]),
  ];
  const text = into ? "It becomes this job's newest checkpoint." : "It becomes a suspended job, which you can restore.";
  const question = {text, fields, verb: "Import"};
  return askButton("Import a checkpoint", question, async ({file, name}) => {
    const reply = await send("POST", `checkpoints${queryText({into, name})}`, /** @type {any} */ (file));
    location.hash = address("jobs", reply.jobId, {tab: "checkpoints"});
    return reply.message;
  });
}

/**
 * Buttons that act on several jobs: on those that were listed when the user pressed one.
 * @param {Wire.JobSummary[]} listed
 */
export function listActions(listed) {
  const jobs = listed.filter(
    (job) => mayChange(job) && !hasEnded(job) && !["service", "function"].includes(job.kind ?? ""),
  );
  const text = jobs.map((job) => job.name).join(", ");
  const buttons = ["Hold", "Release", "Pause", "Resume", "Cancel"].map((verb) => {
    const label = `${verb} ${count(jobs.length, "job")}`;
    return askButton(label, {title: `${label}?`, text, danger: verb === "Cancel"}, async () => {
      const refusals = [];
      for (const {id} of jobs) {
        try {
          await send("POST", path`jobs/${id}/${verb.toLowerCase()}`);
        } catch (error) {
          refusals.push(asProblem(error).message);
        }
      }
      if (refusals.length) throw new Error(`${refusals.length} of ${jobs.length} were not changed: ${refusals[0]}`);
      return `Done for ${count(jobs.length, "job")}.`;
    });
  });
  return jobs.length > 1 && menu(buttons, "Change all listed");
}

/** @param {Wire.JobShowReply} shown */
export function jobActions(shown) {
  const {job = {}, specificationJson = "", checkpoints} = shown;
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
  const [isLive, hasContainer] = [!hasEnded(job), state === "running" && !counts && !isMirrored(shown)];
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
  const accept =
    job.stateReason?.code === "resultInDoubt" &&
    askButton(
      "Accept result",
      {
        title: `Accept the result of ${name}?`,
        text: "It completes, or continues with its files as they are. Check the files that its message names first.",
      },
      async () => (await post("accept")).message,
    );
  if (!isLive) return job.isMember ? [] : [accept, restart, copy];

  const migrate = askButton(
    "Migrate",
    {
      title: `Migrate ${name}`,
      text: "The job keeps its memory and continues on another node.",
      fields: [{name: "to", label: "Node or site", hint: "Leave it empty to let the cluster choose."}],
    },
    async ({to}) => (await post("migrate", {to: to.trim(), noWait: true})).message,
  );
  const containerButtons = hasContainer && [commandButton(job), filesButton(job), uploadButton(job)];
  if (job.isMember) return [hasContainer && [migrate, menu([containerButtons])]];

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
    async ({grace}) =>
      `${name} is ${(await post("cancel", {graceSeconds: parseDuration(grace), onlyJobs: true})).state}.`,
  );
  return [
    halt === "held" && steer("Release", "released"),
    halt === "paused" && steer("Resume", "being resumed"),
    !halt && (state === "queued" || counts) && steer("Hold", "held"),
    counts?.nextTurnUnixSeconds && actButton("Run now", async () => (await post("trigger")).message),
    hasContainer && [checkpoint, !job.memberCount && migrate],
    state === "suspended" && restore,
    menu([
      !halt && state === "running" && !isMirrored(shown) && steer("Pause", "being paused"),
      hasContainer && !job.memberCount && resize,
      containerButtons,
      hasContainer && checkpoints && restore,
      counts?.failed && !counts.nextTurnUnixSeconds && restart,
      changeButton(job),
      !counts && !job.memberCount && !isMirrored(shown) && importButton(job.id),
      copy,
    ]),
    cancel,
  ];
}
