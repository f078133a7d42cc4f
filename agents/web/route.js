// Addresses of views. They are in the fragment, so the page works below any path.

import {queryText} from "./api.js";
import {redraw} from "./dom.js";

/** @returns {Route} */
export function route() {
  const [, section = "", name = "", query] = /^#\/([^/?]*)\/?([^?]*)\??(.*)/.exec(location.hash) ?? [];
  // Unlike decodeURIComponent, this accepts a stray percent sign.
  const decoded = new URLSearchParams(`name=${name.replace(/[&+]/g, encodeURIComponent)}`).get("name") ?? "";
  return {section, name: decoded, query: Object.fromEntries(new URLSearchParams(query))};
}

/**
 * @param {string} section
 * @param {Query} query
 */
export const address = (section, name = "", query = {}) =>
  `#/${section}${name && `/${encodeURIComponent(name)}`}${queryText(query)}`;

/**
 * The current address with other parameters.
 * @param {Query} changes
 */
export function addressWith(changes) {
  const {section, name, query} = route();
  return address(section, name, {...query, ...changes});
}

/**
 * Changes parameters without a new entry in the browser's history.
 * @param {Query} changes
 */
export function setQuery(changes) {
  history.replaceState(null, "", addressWith(changes));
  redraw();
}

/** Identifies the current view, whatever its tab and filters are. */
export const viewName = () => `${route().section}/${route().name}`;
