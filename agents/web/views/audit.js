// The audit log, searched on the server.

import {capitalized, dateTime, duration, moment, none, sentence, words} from "../format.js";
import {read} from "../live.js";
import {card, empty, link, loaded, notice} from "../parts.js";
import {allPages, csvButton, filters, pager, table} from "../table.js";

/** @type {Column<Wire.ClusterEvent>[]} */
const columns = [
  {title: "Time", cell: (event) => moment(event.timeUnixSeconds, dateTime)},
  {title: "Person", cell: (event) => event.by},
  {title: "Kind", minor: true, cell: (event) => capitalized(words(event.reason?.code ?? event.kind))},
  {title: "What happened", kind: "text", cell: (event) => sentence(event.sentence)},
  {
    title: "Object",
    minor: true,
    cell: (event) => link("jobs", event.jobId, event.job) || link("nodes", event.node) || none,
  },
  {title: "From", minor: true, cell: (event) => event.address ?? none},
];

/** @type {RoutedView} */
export function audit({query: {user, object, kind, since, until, page}}) {
  const [sinceUnixSeconds, untilUnixSeconds] = [since, until].map((text) => Date.parse(text) / 1000);
  const query = {user, object, kinds: kind, sinceUnixSeconds, untilUnixSeconds};
  const found = read("audit", {...query, pageToken: page}, {topics: ["audit"]});
  /** @type {Wire.AuditSearchReply} */
  const {knownKinds = kind ? [kind] : [], retentionSeconds, warning} = found.data ?? {};
  /** @type {[string, string][]} */
  const kinds = knownKinds.map((code) => [code, code.includes(".") ? code : capitalized(words(code))]);
  const search = filters([
    {name: "user", label: "Person"},
    {name: "object", label: "Job, node or other words"},
    {name: "kind", label: "Kind", options: [["", "All"], ...kinds]},
    {name: "since", label: "From", type: "datetime-local"},
    {name: "until", label: "Until", type: "datetime-local"},
  ]);
  const entries = loaded(found, (/** @type {Wire.AuditSearchReply} */ {events, nextPageToken}) => [
    events ? table("Entries", columns, events) : empty("No entry matches", "Change or clear the filters."),
    pager(nextPageToken),
  ]);
  return {
    title: "Audit log",
    note: ["Who did what, newest first.", retentionSeconds && ` Entries are kept for ${duration(retentionSeconds)}.`],
    body: [
      warning && notice("warning", sentence(warning)),
      card(
        "Entries",
        [search, entries],
        csvButton("Audit log", columns, () => allPages("audit", query, "events")),
      ),
    ],
  };
}
