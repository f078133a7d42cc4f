// Where users start: their tools, and their own work.

import {maySubmit, path, session} from "../api.js";
import {h} from "../dom.js";
import {moment, sentence} from "../format.js";
import {read} from "../live.js";
import {badge, card, empty, link, loaded} from "../parts.js";
import {address} from "../route.js";
import {table} from "../table.js";
import {column, explainedName, readJobs} from "./job-parts.js";
import {workspaceColumns} from "./workspaces.js";

const [toolCount, rowCount] = [6, 8];
const freshness = {topics: ["jobs", "services"], seconds: 15};

/**
 * The first rows of a list, with a link to the view that has all, if there is one.
 * @template Row
 * @param {string} title
 * @param {Column<Row>[]} columns
 * @param {Row[]} rows
 * @param {string} [all]
 */
const excerpt = (title, columns, rows, all) =>
  rows.length > 0 &&
  card(
    title,
    table(title, columns, rows.slice(0, rowCount)),
    all && h("a.button.quiet", {href: all, "aria-label": `Show all: ${title}`}, "Show all"),
  );

/** @param {Wire.Function[]} tools */
function toolShelf(tools) {
  const entries = tools.slice(0, toolCount).map(({id, name, title, description}) => {
    const props = {key: id, href: address("catalogue", id)};
    return h("a.card.entry", props, h("h2", null, title || name), h("p.muted", null, description));
  });
  return [
    entries.length > 0 && h("section.shelf", {"aria-label": "Your tools"}, entries),
    tools.length > toolCount && h("a", {href: address("catalogue")}, `Show all ${tools.length} tools`),
  ];
}

/** @param {Wire.Function[]} tools */
function runs(tools) {
  const calls = tools.slice(0, toolCount).flatMap(({id, name, title}) => {
    /** @type {Wire.FunctionCall[]} */
    const all = read(path`functions/${id}/calls`, {limit: rowCount}, {seconds: 15}).data?.calls ?? [];
    return all.filter(({caller}) => caller === session.user).map((call) => ({...call, tool: title || name}));
  });
  calls.sort((a, b) => (b.arrivedUnixSeconds ?? 0) - (a.arrivedUnixSeconds ?? 0));
  /** @type {Column<(typeof calls)[number]>[]} */
  const columns = [
    {
      title: "Input",
      cell: (call) =>
        h("a", {href: address("catalogue", call.function, {call: call.id})}, call.inputs?.[0] ?? call.name),
    },
    {title: "State", cell: (call) => badge(call.state)},
    {title: "Tool", minor: true, cell: (call) => call.tool},
    {title: "Started", cell: (call) => moment(call.arrivedUnixSeconds)},
    {
      title: "Note",
      kind: "text",
      minor: true,
      cell: (call) => call.state !== "completed" && (call.failureMessage ? call.message : sentence(call.message)),
    },
  ];
  return excerpt("Your recent runs", columns, calls);
}

function ownWork() {
  /** @type {Wire.Workspace[]} */
  const workspaces = read("workspaces", {}, freshness).data?.workspaces ?? [];
  /** @type {Wire.ServiceListReply} */
  const {services = [], stacks = []} = read("services", {}, freshness).data ?? {};
  const own = [...stacks, ...services].filter(
    ({id, user, stack}) => user === session.user && !stack && !workspaces.some((one) => one.id === id),
  );
  /** @type {Column<Wire.Service>[]} */
  const serviceColumns = [
    {title: "Name", cell: (one) => link("services", one.id, one.name)},
    {title: "State", cell: (one) => badge(one.state, one.state === "running" ? "good" : undefined)},
    {title: "Ready", cell: ({ready = 0, desired = 0}) => `${ready} of ${desired}`},
    {title: "Note", kind: "text", minor: true, cell: (one) => sentence(one.message)},
  ];
  const jobColumns = [
    {title: "Name", cell: explainedName},
    column.state,
    column.progress,
    column.deadline,
    {...column.submitted, minor: true},
  ];
  const advice = [link("manual", "getting-started/first-job.md", "Your first job"), " shows how to run one."];
  const submit = h("a.button", {href: address("submit")}, "Submit a job");
  return [
    excerpt("Your workspaces", workspaceColumns, workspaces, address("workspaces")),
    loaded(
      readJobs({user: session.user}, freshness),
      (/** @type {Wire.JobSearchReply} */ {jobs = []}) =>
        excerpt("Your jobs", jobColumns, jobs, address("jobs", "", {user: session.user})) ||
        card("Your jobs", empty("No jobs yet", advice, submit)),
    ),
    excerpt("Your services", serviceColumns, own, address("services")),
  ];
}

/** @returns {View} */
export function home() {
  const found = loaded(read("functions", {}, freshness), (/** @type {Wire.FunctionListReply} */ {functions = []}) => {
    const tools = functions.filter((tool) => tool.mayCall);
    if (tools.length || maySubmit()) return [toolShelf(tools), runs(tools)];
    return card("Your tools", empty("No tools yet", "Ask the owner of a tool to let you use it."));
  });
  return {title: "Home", note: "Your tools and your work.", body: [found, maySubmit() && ownWork()]};
}
