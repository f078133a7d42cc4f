// Which jobs made which versions of datasets, from which others.

import {h} from "../dom.js";
import {message, moment, none} from "../format.js";
import {drawSteps} from "../graph.js";
import {read} from "../live.js";
import {badge, card, empty, link, links, loaded, notice} from "../parts.js";
import {address, route} from "../route.js";
import {filters, pager, tableCard} from "../table.js";

/** @typedef {{version?: Wire.DatasetVersion, job?: Wire.LineageJob, inputs: string[]}} Item */

/** @type {Record<string, Tone>} */
const tones = {valid: "good", withdrawn: "bad", invalid: "bad"};

/** @param {Wire.DatasetVersion} version */
export const versionBadge = ({state = ""}) => badge(state, tones[state]);

/** @param {Wire.LineageJob} job */
const jobBadge = ({state, invalid}) => (invalid ? badge("invalid", "bad") : badge(state));

/**
 * The versions and jobs by their IDs, with what leads to each.
 * @param {Wire.LineageReply} reply
 */
function itemsOf({versions = [], jobs = []}) {
  /** @type {Map<string, Item>} */
  const items = new Map(jobs.map((job) => [job.id ?? "", {job, inputs: job.inputs ?? []}]));
  for (const version of versions) {
    const {id = "", job = "", inputs = []} = version;
    const throughJob = items.get(job)?.inputs ?? [];
    items.set(id, {version, inputs: [job, ...inputs.filter((input) => !throughJob.includes(input))]});
  }
  return items;
}

/** @param {Wire.LineageReply} reply */
function drawing(reply) {
  const items = itemsOf(reply);
  /** @type {(Item & {id: string, after: {from: number}[]})[]} Each behind its inputs. */
  const steps = [];
  /** @param {string} id */
  const add = (id) => {
    const item = items.get(id);
    if (item && items.delete(id)) {
      const after = item.inputs.map(add).flatMap((from) => (from < 0 ? [] : [{from}]));
      steps.push({...item, id, after});
    }
    return steps.findIndex((step) => step.id === id);
  };
  for (const id of [...items.keys()]) add(id);
  return drawSteps("Graph of the lineage", steps, ({id, version, job}, css) => {
    const href = version ? address("datasets", id, {tab: "lineage"}) : address("jobs", id);
    const name = job?.name || id;
    return h(
      version ? "a.step.data" : "a.step",
      {key: id, css, href, title: name, "aria-current": reply.roots?.includes(id) && "true"},
      h("strong", null, name),
      h("span", null, version ? versionBadge(version) : jobBadge(job ?? {}), h("small", null, job ? "job" : "dataset")),
    );
  });
}

/** @type {Column<Wire.DatasetVersion>[]} */
const versionColumns = [
  {title: "Version", cell: (one) => link("datasets", one.id)},
  {title: "State", cell: versionBadge},
  {title: "Owner", minor: true, cell: (one) => one.owner},
  {title: "Derived from", kind: "text", cell: (one) => links("datasets", one.inputs) ?? none},
  {title: "Created", minor: true, cell: (one) => moment(one.createdUnixSeconds)},
];

/** @param {Wire.LineageJob} job */
const program = ({command, image, imageDigests = []}) => [
  command && h("code", null, command.join(" ")),
  [image, ...imageDigests].map((text) => text && h("div", null, " ", h("small", null, text))),
];

/** @type {Column<Wire.LineageJob>[]} */
const jobColumns = [
  {title: "Job", cell: (one) => link("jobs", one.id, one.name || one.id)},
  {title: "State", cell: jobBadge},
  {title: "User", minor: true, cell: (one) => one.user},
  {title: "Started", minor: true, cell: (one) => moment(one.startedUnixSeconds)},
  {title: "Read", cell: (one) => links("datasets", one.inputs) ?? none},
  {
    title: "Wrote",
    cell: ({outputs, destinations}) =>
      destinations
        ? [links("datasets", outputs), destinations.map((one) => h("div", null, " ", one))]
        : (links("datasets", outputs) ?? none),
  },
  {title: "Command and image", kind: "text", minor: true, cell: program},
];

/** @type {Field} */
const directionField = {
  name: "direction",
  label: "Show",
  options: [
    ["", "Sources and results"],
    ["up", "Only sources"],
    ["down", "Only results"],
  ],
};

/** @param {{name: string} | {job: string | undefined}} root A dataset, one of its versions, or a job. */
export function lineage(root) {
  const {direction, page: pageToken} = route().query;
  const shown = read("lineage", {...root, direction, pageToken, pageSize: 100}, {seconds: 10});
  /** @type {Wire.LineageReply} */
  const {versions, jobs, warning, nextPageToken} = shown.data ?? {};
  const picture = loaded(shown, (reply) => (versions || jobs ? drawing(reply) : empty("Nothing is recorded yet")));
  const isPart = (nextPageToken || pageToken) && h("small", null, "This is a part; the nearest versions come first");
  return [
    warning && notice("warning", message(warning)),
    card("Lineage", [filters([directionField]), picture, pager(nextPageToken)], isPart),
    tableCard("Versions", versionColumns, versions),
    tableCard("Jobs", jobColumns, jobs),
  ];
}
