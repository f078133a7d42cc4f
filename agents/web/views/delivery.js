// The git branch that a service or function follows.

import {h} from "../dom.js";
import {fullMoment, sentence} from "../format.js";
import {badge, card, facts, link, notice} from "../parts.js";

/** @type {Record<string, Tone>} */
const tones = {building: "notice", delivered: "good"};

/** @param {string | undefined} commit */
export const shortCommit = (commit) => commit && h("code", null, commit.slice(0, 12));

/** @param {Wire.Delivery | undefined} delivery */
export const deliveryCard = (delivery) =>
  delivery &&
  card(
    "Delivery from git",
    [
      delivery.error && h("div.padded", null, notice("warning", sentence(delivery.error))),
      facts({
        Branch: delivery.source,
        "Newest commit": shortCommit(delivery.commit),
        "Delivered commit": shortCommit(delivery.deliveredCommit),
        Build: link("jobs", delivery.job, "Show the job and its log"),
        Status: delivery.message && sentence(delivery.message),
        "Last checked": fullMoment(delivery.lastListingUnixSeconds),
      }),
    ],
    badge(delivery.state, tones[delivery.state ?? ""]),
  );
