// Images that are stored as datasets, with their scans.

import {maySubmit, path, send} from "../api.js";
import {actButton, askButton} from "../dialog.js";
import {h} from "../dom.js";
import {bytes, capitalized, fullMoment, moment, none, sentence} from "../format.js";
import {read} from "../live.js";
import {badge, card, empty, facts, link, loaded} from "../parts.js";
import {address} from "../route.js";
import {tableCard} from "../table.js";
import {shortCommit} from "./delivery.js";

/** @type {Record<string, Tone>} */
const tones = {clean: "good", vulnerable: "bad"};

/** @param {Wire.ImageScan} scan */
const scanBadge = ({state = "notScanned", outdated} = {}) =>
  outdated ? badge(`${state}, outdated`, "warning") : badge(state, tones[state]);

/** @param {Wire.ImageScan} scan */
const findings = ({counts = {}} = {}) =>
  ["critical", "high", "medium", "low", "unrated"]
    .filter((severity) => counts[severity])
    .map((severity) => `${counts[severity]} ${severity}`)
    .join(", ");

export function imageList() {
  /** @type {Column<Wire.DatasetVersion>[]} */
  const columns = [
    {title: "Image", cell: (one) => link("datasets", one.id)},
    {title: "Scan", cell: (one) => scanBadge(one.image?.scan)},
    {title: "Findings", minor: true, cell: (one) => findings(one.image?.scan) || none},
    {title: "Size", kind: "number", minor: true, cell: (one) => bytes(one.sizeBytes)},
    {title: "Created", minor: true, cell: (one) => moment(one.createdUnixSeconds)},
    {title: "Build", minor: true, cell: (one) => (one.image?.built && link("jobs", one.job, "Show the job")) || none},
    {title: "Owner", minor: true, cell: (one) => one.owner},
  ];
  const nothing = empty("No images", [
    "Images that the cluster ",
    link("manual", "using/builds.md", "builds"),
    " appear here.",
  ]);
  return loaded(read("images", {}, {topics: ["audit"], seconds: 15}), ({images}) =>
    tableCard("Images", columns, images, nothing),
  );
}

/** @param {string | undefined} id */
function actions(id) {
  const fields = [
    {name: "reference", label: "To", required: true, hint: "For example registry.example.org/lab/tool:1."},
    {name: "login", label: "Secret with the login", hint: "Empty if the registry needs none."},
  ];
  return [
    actButton("Scan", async () => {
      location.hash = address("jobs", (await send("POST", path`images/${id}/scan`)).job);
    }),
    askButton("Push", {title: `Push ${id} to a registry`, fields}, async (values) => {
      return `Pushed as ${(await send("POST", path`images/${id}/push`, values)).reference}.`;
    }),
  ];
}

/** @param {Wire.DatasetVersion} version */
export function imageCards({id, image, state}) {
  if (!image) return;
  const {scan = {}} = image;
  /** @type {Column<Wire.ImageFinding>[]} */
  const columns = [
    {title: "Advisory", cell: (one) => one.advisory},
    {title: "Package", cell: (one) => one.packageName},
    {title: "Severity", cell: (one) => capitalized(one.severity)},
  ];
  const details = facts({
    "In a job file": h("code", null, `image: dataset://${id}`),
    Digest: h("code", null, image.digest),
    Commit: shortCommit(image.commit),
    Scan: [scanBadge(scan), " ", sentence(scan.problem)],
    Findings: findings(scan),
    Scanned: fullMoment(scan.endedUnixSeconds),
    Report: scan.job && h("a", {href: address("jobs", scan.job, {tab: "log"})}, "Show the log of the scan"),
  });
  return [
    card("Image", details, maySubmit() && state === "valid" && actions(id)),
    tableCard("Worst findings", columns, scan.worst),
  ];
}
