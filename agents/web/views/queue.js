// The waiting jobs, queues, reservations and accounts.

import {isAdmin, path, send} from "../api.js";
import {askButton, nameField, removeButton} from "../dialog.js";
import {
  bytes,
  count,
  dateTime,
  duration,
  labelChanges,
  labelText,
  moment,
  none,
  number,
  parseBytes,
  parseDuration,
  parseList,
  percent,
  sentence,
} from "../format.js";
import {read} from "../live.js";
import {badge, empty, gauge, links, loaded, notice} from "../parts.js";
import {actionColumn, tableCard} from "../table.js";
import {column, expectedStart} from "./job-parts.js";

const waitingLimit = 200;
const readShares = () => read("shares", {}, {topics: ["jobs", "audit"], seconds: 15});

/** @type {Column<Wire.Licence>[]} */
const licenceColumns = [
  {title: "Name", cell: (one) => one.name},
  {title: "In use", cell: ({used = 0, total = 0}) => gauge(used / total, `${used} of ${total}`)},
  {title: "Waiting jobs", kind: "number", cell: (one) => one.waitingJobs ?? 0},
];

/** @param {number | undefined} seconds */
const limitText = (seconds) => (seconds ? duration(seconds) : "");
/**
 * A negative number removes a limit.
 * @param {string} text
 * @param {(text: string) => number} parse
 */
const limit = (text, parse = Number) => (text.trim() ? parse(text) : -1);
/**
 * @param {string[] | undefined} before
 * @param {string[]} after
 */
const removed = (before, after) => before?.filter((name) => !after.includes(name));

/**
 * Creates a queue, or changes one.
 * @param {Wire.Queue} [old]
 */
function queueButton(old) {
  /** @type {Field[]} */
  const fields = [
    ...(old ? [] : [nameField]),
    {
      name: "labels",
      label: "Labels of its nodes",
      value: labelText(old?.labels),
      hint: "KEY=VALUE, separated by commas. Empty means all nodes.",
    },
    {name: "accounts", label: "Accounts", value: old?.accounts?.join(", "), hint: "Empty means all accounts."},
    {name: "priority", label: "Priority", type: "number", value: old?.priority ?? 0},
    {name: "time", label: "Time limit", value: limitText(old?.longestRunSeconds)},
    {name: "isDefault", label: "Default queue", type: "checkbox", value: old?.isDefault},
    {name: "isStopped", label: "Start no jobs", type: "checkbox", value: old?.isStopped},
  ];
  const title = old ? `Change queue ${old.name}` : "New queue";
  return askButton(old ? "Change" : title, {title, fields, verb: "Save", style: "quiet"}, async (values) => {
    const [{labels, removeLabels}, accounts] = [labelChanges(values.labels, old?.labels), parseList(values.accounts)];
    const settings = {priority: Number(values.priority), isDefault: !!values.isDefault, isStopped: !!values.isStopped};
    const queue = {...settings, labels, accounts, longestRunSeconds: limit(values.time, parseDuration)};
    await send("PUT", path`queues/${old?.name ?? values.name}`, {
      queue,
      removeLabels,
      removeAccounts: removed(old?.accounts, accounts),
    });
    return "The queue is saved.";
  });
}

function reserveButton() {
  /** @type {Field[]} */
  const fields = [
    nameField,
    {name: "start", label: "From", type: "datetime-local", required: true},
    {name: "end", label: "Until", type: "datetime-local", required: true},
    {name: "nodes", label: "Nodes", hint: "Separated by commas. Empty means all nodes."},
    {name: "accounts", label: "For these accounts", hint: "Empty means maintenance: no job runs."},
  ];
  return askButton("New reservation", {fields, verb: "Reserve", style: "quiet"}, async (values) => {
    const [startUnixSeconds, endUnixSeconds] = [values.start, values.end].map((text) => Date.parse(text) / 1000);
    const nodes = parseList(values.nodes);
    const reservation = {startUnixSeconds, endUnixSeconds, nodes, accounts: parseList(values.accounts)};
    await send("PUT", path`reservations/${values.name}`, {reservation, allNodes: !nodes.length});
    return "The nodes are reserved.";
  });
}

/** @type {Column<Wire.JobSummary>[]} */
const waitingColumns = [
  {title: "Position", kind: "number", minor: true, cell: (job) => job.estimate?.position ?? none},
  column.name,
  {title: "Expected start", minor: true, cell: (job) => badge(job.halt) || expectedStart(job.estimate) || none},
  {title: "Why it waits", kind: "text", cell: (job) => sentence(job.waitsFor ?? job.message)},
  column.user,
  {title: "Priority", kind: "number", minor: true, cell: (job) => job.priority ?? 0},
  {...column.submitted, minor: true},
];

/** @type {Column<Wire.Queue>[]} */
const queueColumns = [
  {title: "Name", cell: (one) => [one.name, one.isDefault && " (default)"]},
  {title: "State", cell: (one) => (one.isStopped ? badge("stopped", "warning") : badge("open"))},
  {title: "Running", kind: "number", cell: (one) => one.runningJobs ?? 0},
  {title: "Waiting", kind: "number", cell: (one) => one.waitingJobs ?? 0},
  {title: "Nodes", kind: "number", minor: true, cell: (one) => one.nodeCount ?? 0},
  {title: "Priority", kind: "number", minor: true, cell: (one) => one.priority ?? 0},
  {title: "Time limit", kind: "number", minor: true, cell: (one) => limitText(one.longestRunSeconds) || none},
  {title: "Accounts", minor: true, cell: (one) => one.accounts?.join(", ") ?? "All"},
  actionColumn((one) => isAdmin() && [queueButton(one), removeButton(`queue ${one.name}`, path`queues/${one.name}`)]),
];

/** @type {Column<Wire.Reservation>[]} */
const reservationColumns = [
  {title: "Name", cell: (one) => one.name},
  {title: "From", cell: (one) => moment(one.startUnixSeconds, dateTime)},
  {title: "Until", minor: true, cell: (one) => moment(one.endUnixSeconds, dateTime)},
  {title: "For", minor: true, cell: (one) => one.accounts?.join(", ") ?? "Maintenance"},
  {
    title: "Nodes",
    kind: "text",
    minor: true,
    cell: ({nodes = []}) => (nodes.length > 8 ? count(nodes.length, "node") : links("nodes", nodes)),
  },
  actionColumn((one) => isAdmin() && removeButton(`reservation ${one.name}`, path`reservations/${one.name}`)),
];

/** @returns {View} */
export function queue() {
  const waiting = read("jobs", {sort: "position", pageSize: waitingLimit}, {topics: ["jobs"], seconds: 10});
  return {
    title: "Queue",
    note: "Waiting jobs in the order of their expected starts.",
    body: [
      loaded(waiting, (/** @type {Wire.JobSearchReply} */ {jobs, nextPageToken}) => [
        nextPageToken && notice("plain", `Only the first ${waitingLimit} waiting jobs are listed.`),
        tableCard("Waiting jobs", waitingColumns, jobs, empty("No job waits")),
      ]),
      loaded(readShares(), (/** @type {Wire.SharesReply} */ reply) => [
        tableCard(
          "Queues",
          queueColumns,
          reply.queues,
          empty("No queues", "Without queues, a job may run on any node."),
          isAdmin() && queueButton(),
        ),
        tableCard("Licences", licenceColumns, reply.licences),
        tableCard(
          "Reservations",
          reservationColumns,
          reply.reservations,
          empty("No reservations"),
          isAdmin() && reserveButton(),
        ),
      ]),
    ],
  };
}

/**
 * Creates an account, or changes one.
 * @param {Wire.ShareAccount} [old]
 */
function accountButton(old) {
  const {vcpus, memoryBytes, gpus, jobs} = old?.quota ?? {};
  const memory = memoryBytes ? `${memoryBytes / 2 ** 20}MiB` : "";
  /** @type {Field[]} */
  const fields = [
    ...(old ? [] : [nameField]),
    {name: "members", label: "Members", value: old?.members?.join(", "), hint: "Users, separated by commas."},
    {name: "weight", label: "Fair-share weight", type: "number", min: 0, required: true, value: old?.weight ?? 1},
    {name: "vcpus", label: "Quota of vCPUs", type: "number", min: 0, value: vcpus},
    {name: "memory", label: "Quota of memory", value: memory},
    {name: "gpus", label: "Quota of GPUs", type: "number", min: 0, value: gpus},
    {name: "jobs", label: "Quota of running jobs", type: "number", min: 0, value: jobs},
  ];
  const title = old ? `Change account ${old.name}` : "New account";
  return askButton(
    old ? "Change" : title,
    {title, text: "An empty quota is unlimited.", fields, verb: "Save", style: "quiet"},
    async (values) => {
      const quota = {
        vcpus: limit(values.vcpus),
        memoryBytes: limit(values.memory, parseBytes),
        gpus: limit(values.gpus),
        jobs: limit(values.jobs),
      };
      const account = {weight: Number(values.weight), quota, members: parseList(values.members)};
      await send("PUT", path`accounts/${old?.name ?? values.name}`, {
        account,
        removeMembers: removed(old?.members, account.members),
      });
      return "The account is saved.";
    },
  );
}

/**
 * What an account holds, against its quota.
 * @param {string} title
 * @param {keyof Wire.Amounts} key
 * @param {(amount: number) => string} write
 * @returns {Column<Wire.ShareAccount>}
 */
const heldColumn = (title, key, write = number) => ({
  title,
  kind: "number",
  minor: true,
  cell: ({held = {}, quota = {}}) =>
    `${write(held[key] ?? 0)}${quota[key] === undefined ? "" : ` of ${write(quota[key] ?? 0)}`}`,
});

/** @returns {View} */
export function accounts() {
  /** @type {Column<Wire.ShareAccount>[]} */
  const columns = [
    {title: "Account", cell: (one) => one.name},
    {title: "Share", kind: "number", cell: (one) => percent(one.share)},
    {title: "Recent usage", cell: ({usage = 0, share = 0}) => gauge(usage, percent(usage), share)},
    heldColumn("vCPUs", "vcpus"),
    heldColumn("Memory", "memoryBytes", bytes),
    heldColumn("GPUs", "gpus"),
    heldColumn("Running", "jobs"),
    {title: "Waiting", kind: "number", minor: true, cell: (one) => one.waitingJobs ?? 0},
    {title: "Members", kind: "text", minor: true, cell: (one) => one.members?.join(", ") ?? none},
    actionColumn(
      (one) => isAdmin() && [accountButton(one), removeButton(`account ${one.name}`, path`accounts/${one.name}`)],
    ),
  ];
  const shares = readShares();
  const halfLife = shares.data?.halfLifeSeconds;
  const nothing = empty("No accounts", "Each user gets an account of their own with their first job.");
  return {
    title: "Accounts",
    note: [
      "Jobs of accounts that have used less than their share start first.",
      halfLife && ` Past usage halves every ${duration(halfLife)}.`,
    ],
    body: loaded(shares, (reply) =>
      tableCard("All accounts", columns, reply.accounts, nothing, isAdmin() && accountButton()),
    ),
  };
}
