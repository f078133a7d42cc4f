// Types that all modules of agents/web share. `Wire.*` is derived from proto/.

/** @typedef {{tag: string, props: Record<string, any>, children: Child[]}} Tag */
/** @typedef {Tag | string | number | false | null | undefined | Children} Child */
/** @typedef {import("../../../../agents/web/api.js").Problem} Problem */
/** @typedef {Child[]} Children */
/** @typedef {Record<string, string | number | boolean | string[] | undefined>} Query */
/** @typedef {"plain" | "good" | "notice" | "warning" | "bad"} Tone */

/**
 * An address of the page: `#/SECTION/NAME?QUERY`.
 * @typedef {{section: string, name: string, query: Record<string, string>}} Route
 */

/**
 * What a view shows. `note` stands below the title, and `status` beside it.
 * @typedef {{title: string, status?: Child, note?: Child, actions?: Child, body: Child}} View
 */

/** @typedef {(route: Route) => View} RoutedView */

/**
 * A column of a table. `csv` replaces the cell's text in a file, and a `minor` column is left out on a phone.
 * @template Row
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: Row) => Child} cell
 * @property {(row: Row) => string | number | undefined} [csv]
 * @property {"number" | "text" | "actions"} [kind]
 * @property {boolean} [minor]
 * @property {string} [sort]
 */

/**
 * An input of a form.
 * @typedef {object} Field
 * @property {string} name
 * @property {string} label
 * @property {string} [type]
 * @property {string | number | boolean} [value]
 * @property {string} [hint]
 * @property {boolean} [required]
 * @property {number} [min]
 * @property {number} [max]
 * @property {[value: string, label: string][]} [options]
 */
