// What only a function's owner and administrators see.

import {h} from "../dom.js";
import {fullMoment, number, sentence} from "../format.js";
import {card, facts, link, notice, tile, tiles} from "../parts.js";
import {tableCard} from "../table.js";
import {deliveryCard} from "./delivery.js";

/** @type {Column<Wire.SkippedFiles>[]} */
const skippedColumns = [
  {title: "Why", kind: "text", cell: (one) => sentence(one.explanation)},
  {title: "Count", kind: "number", cell: (one) => number(one.count)},
  {title: "Examples", kind: "text", minor: true, cell: (one) => one.names?.join(", ")},
];

/** @param {Wire.Function} tool */
export const ownerDetails = ({counts = {}, trigger = {}, ...tool}) => [
  tool.warning && notice("warning", sentence(tool.warning)),
  tiles(
    tile("Running", number(counts.running)),
    tile("Waiting", number((counts.waiting ?? 0) + Number(trigger.backlog ?? 0))),
    tile("Completed", number(counts.completed)),
    tile("Failed", number(counts.failed)),
  ),
  tableCard(trigger.isQueue ? "Skipped messages" : "Skipped files", skippedColumns, trigger.skippedFiles),
  deliveryCard(tool.delivery),
  card(
    "Details",
    facts({
      Name: tool.name,
      Version: tool.version,
      [trigger.isQueue ? "Message queue" : "Trigger"]: trigger.source,
      [trigger.isQueue ? "Last read" : "Last listing"]: fullMoment(trigger.lastListingUnixSeconds),
      [trigger.isQueue ? "Last message" : "Last event"]: fullMoment(trigger.lastEventUnixSeconds),
      "Trigger's error": trigger.error && h("span.tone.bad", null, sentence(trigger.error)),
      Output: tool.output,
      Service: link("services", tool.service),
      "Runs on": tool.runOn?.join(", "),
      "At once": tool.atOnce,
      Callers: tool.callers?.join(", "),
    }),
  ),
];
