// Work spaces, and the templates that they are made from.

import {asProblem, isAdmin, path, send, session} from "../api.js";
import {actButton, askButton, nameField, removeButton} from "../dialog.js";
import {h, redraw} from "../dom.js";
import {message, none} from "../format.js";
import {keep, read} from "../live.js";
import {badge, empty, link, links, loaded} from "../parts.js";
import {address} from "../route.js";
import {actionColumn, tableCard} from "../table.js";

/** @param {Wire.Workspace} workspace */
function actions({id = "", name, user, state}) {
  const text = "Its variables, running programs and all files outside of volumes are deleted.";
  const stop = () => send("POST", path`workspaces/${id}/stop`).then(() => `${name} goes to sleep.`);
  return (
    state !== "removing" && [
      user === session.user && h("a.button", {href: address("workspaces", id), target: "_blank"}, "Open"),
      state === "running" && actButton("Stop", stop, "quiet"),
      removeButton(name, path`workspaces/${id}`, `${name} is being removed.`, {text}),
    ]
  );
}

/**
 * @param {Wire.WorkspaceTemplate} template
 * @param {Wire.Dataset[]} readable
 */
function startButton({name: template = ""}, readable) {
  /** @type {Field[]} */
  const fields = [
    {...nameField, value: template},
    {name: "account", label: "Account", hint: "Empty means your usual one."},
    ...readable.map(({name}) => ({
      name: `/data/${name}`,
      label: `Mount data set ${name} at /data/${name}`,
      type: "checkbox",
    })),
  ];
  return askButton("Start", {title: `Start ${template}`, fields}, async (values) => {
    const datasets = readable.map(({name}) => name).filter((name) => values[`/data/${name}`]);
    /** @type {Wire.Workspace} */
    const {id} = await send("PUT", path`workspaces/${values.name}`, {template, datasets, account: values.account});
    location.hash = address("workspaces", id);
  });
}

/** @returns {View} */
export function workspaces() {
  /** @type {Wire.Dataset[]} */
  const datasets = read("datasets", {}, {topics: ["audit"]}).data?.datasets ?? [];
  const readable = datasets.filter((dataset) => dataset.access && dataset.versionCount);
  /** @type {Column<Wire.Workspace>[]} */
  const columns = [
    {title: "Name", cell: (one) => link("services", one.id, one.name)},
    {title: "State", cell: (one) => badge(one.state)},
    {title: "User", minor: true, cell: (one) => one.user},
    {title: "Template", minor: true, cell: (one) => one.template},
    {title: "Node", minor: true, cell: (one) => link("nodes", one.node) ?? none},
    {title: "Data sets", minor: true, cell: (one) => links("datasets", one.datasets) ?? none},
    {
      title: "Note",
      kind: "text",
      minor: true,
      cell: (one) => message(one.message ?? (one.hasHome ? "" : "It has no home volume.")),
    },
    actionColumn(actions),
  ];
  /** @type {Column<Wire.WorkspaceTemplate>[]} */
  const templateColumns = [
    {title: "Name", cell: (template) => template.name},
    {title: "Description", kind: "text", cell: (template) => template.summary ?? none},
    actionColumn((template) => startButton(template, readable)),
  ];
  const noTemplates = empty("No templates", "An administrator adds one with 'godwit workspace template apply'.");
  return {
    title: "Work spaces",
    note: "Only its owner can open a work space. It sleeps when it is idle, and resumes as it was.",
    body: loaded(read("workspaces", {allUsers: isAdmin()}, {topics: ["services", "audit"]}), (reply) => [
      tableCard(
        isAdmin() ? "All work spaces" : "Your work spaces",
        columns,
        reply.workspaces,
        empty("No work spaces", "Start one from a template."),
      ),
      tableCard("Templates", templateColumns, reply.templates, noTemplates),
    ]),
  };
}

/**
 * Leaves the page for the work space's own origin.
 * @type {RoutedView}
 */
export function enter({name}) {
  const attempt = keep(`enter ${name}`, (signal) => {
    /** @type {{problem?: Problem}} */
    const state = {};
    send("POST", path`workspaces/${name}/link`, undefined, {signal}).then(
      ({url}) => location.replace(url),
      (error) => {
        state.problem = asProblem(error);
        redraw();
      },
    );
    return state;
  });
  return {title: "Signing in", body: loaded(attempt, () => "")};
}
