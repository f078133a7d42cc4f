// The list of jobs. The server filters, sorts and pages it; children are read when their parent is unfolded.

import {maySubmit} from "../api.js";
import {h} from "../dom.js";
import {capitalized, parseList} from "../format.js";
import {icon} from "../icons.js";
import {read} from "../live.js";
import {card, empty, loaded} from "../parts.js";
import {address, route, setQuery} from "../route.js";
import {allPages, csvButton, filters, pager, table} from "../table.js";
import {importButton, listActions} from "./job-actions.js";
import {column, explainedName, isJob, kindOf, readJobs, reasonOf} from "./job-parts.js";

const unfoldedCount = 10;
const live = ["queued", "starting", "restoring", "running", "checkpointing", "migrating", "suspended", "stopping"];
const freshness = {topics: ["jobs"], seconds: 5};

/** @typedef {Wire.JobSummary & {depth?: number, remark?: Child}} Row */

/**
 * The rows of jobs, each followed by its children if it is unfolded.
 * @param {Wire.JobSummary[]} jobs
 * @param {string[]} open
 * @returns {Row[]}
 */
function unfold(jobs, open, depth = 0) {
  return jobs.flatMap((job) => {
    if (!open.includes(job.id ?? "")) return [{...job, depth}];
    const {data, problem} = read("jobs", {parent: job.id, pageSize: unfoldedCount}, freshness);
    const all = h("a", {href: address("jobs", job.id, {tab: "children"})}, `Show all of ${job.name}`);
    const remark = !data ? (problem?.message ?? "Loading…") : data.nextPageToken ? all : !data.jobs && "None so far";
    const last = remark ? [{id: `${job.id} rest`, depth: depth + 1, remark}] : [];
    return [{...job, depth}, ...unfold(data?.jobs ?? [], open, depth + 1), ...last];
  });
}

/**
 * @param {string[]} open
 * @returns {Column<Row>[]}
 */
function foldingColumns(open) {
  /** @param {Row} row */
  const name = (row) => {
    const isOpen = open.includes(row.id ?? "");
    const onclick = () => setQuery({open: (isOpen ? open.filter((id) => id !== row.id) : [...open, row.id]).join(",")});
    const props = {onclick, "aria-expanded": `${isOpen}`, "aria-label": `Children of ${row.name}`};
    const fold = row.counts ? h("button.fold", props, icon("chevron")) : h("span.fold");
    return h(
      "span.tree",
      {css: {paddingLeft: `${(row.depth ?? 0) * 1.25}rem`}},
      fold,
      row.remark ? h("span.muted", null, row.remark) : explainedName(row),
    );
  };
  const others = [
    column.state,
    column.progress,
    column.deadline,
    column.user,
    column.node,
    column.time,
    {...column.submitted, minor: true},
  ];
  return [
    {...column.name, cell: name},
    ...others.map((one) => ({...one, cell: (/** @type {Row} */ row) => !row.remark && one.cell(row)})),
  ];
}

/**
 * The batch jobs without a parent, or the children of one.
 * @param {string} title
 * @param {string} [parent]
 */
export function jobList(title, parent) {
  const {name, user, account, node, state, sort = "-submitted", page, open} = route().query;
  const query = {name, user, account, node, states: state === "live" ? live : state, sort, parent};
  const opened = parseList(open);
  const columns = foldingColumns(opened);
  /** @type {[string, string][]} */
  const states = [...live, "completed", "failed", "cancelled"].map((one) => [one, capitalized(one)]);
  /** @type {Field[]} */
  const fields = [
    {name: "name", label: "Name"},
    {name: "state", label: "State", options: [["", "All"], ["live", "Not ended"], ...states]},
    ...(parent
      ? []
      : [
          {name: "user", label: "User"},
          {name: "account", label: "Account"},
        ]),
    {name: "node", label: "Node"},
  ];
  const found = parent ? read("jobs", {...query, pageToken: page}, freshness) : readJobs(query, freshness, page);
  const list = loaded(found, (/** @type {Wire.JobSearchReply} */ reply) => {
    if (reply.jobs) return [table(title, columns, unfold(reply.jobs, opened), sort), pager(reply.nextPageToken)];
    if (name || user || account || node || state || page || reply.nextPageToken) {
      return [empty("No job matches", "Change or clear the filters."), pager(reply.nextPageToken)];
    }
    if (parent) return empty("None so far");
    const action = maySubmit() && h("a.button.primary", {href: address("submit")}, "Submit a job");
    return empty("No jobs yet", "Submit a job file to run one.", action);
  });
  /** @type {Column<Row>[]} */
  const saved = [
    ...columns,
    {title: "ID", cell: (job) => job.id},
    {title: "Kind", cell: kindOf},
    {title: "Reason", cell: reasonOf},
  ];
  const everyRow = async () => (await allPages("jobs", query, "jobs")).filter((job) => parent || isJob(job));
  return card(title, [filters(fields), list], [listActions(found.data?.jobs ?? []), csvButton(title, saved, everyRow)]);
}

/** @returns {View} */
export const jobs = () => ({
  title: "Jobs",
  note: "Tasks, scheduled runs and the jobs of workflows are folded under their parent. Services and functions have their own views.",
  actions: importButton(),
  body: jobList("All jobs"),
});
