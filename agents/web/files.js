// A browser for the files of a volume, a dataset or a call's results.

import {asProblem, downloadAddress, queryText, request, send} from "./api.js";
import {ask, attempt, show} from "./dialog.js";
import {h, redraw} from "./dom.js";
import {bytes, count, moment, sentence} from "./format.js";
import {icon} from "./icons.js";
import {keep, read, refresh} from "./live.js";
import {button, dropTarget, empty, filePicker, loaded} from "./parts.js";
import {addressWith, route} from "./route.js";
import {actionColumn, pager, table} from "./table.js";

const [pageSize, previewCount, imageLimit, textLimit] = [100, 6, 16 << 20, 64 << 10];
// Each listing is an entry in the audit log, so it is not repeated soon.
const freshness = {seconds: 3600};

/**
 * @typedef {object} Store
 * @property {string} name What its top folder is called.
 * @property {string} resource It lists the files, and each file is below it.
 * @property {(folder: string) => string | undefined} [archive] The address that downloads a whole folder.
 * @property {boolean} [isWritable]
 * @property {boolean} [isResult] Its listing has all files at once, and the first ones are shown without a click.
 */

const baseName = (path = "") => path.slice(path.lastIndexOf("/") + 1);

/** @type {(store: Store, path?: string) => string} */
const fileResource = ({resource}, path = "") => `${resource}/${path.split("/").map(encodeURIComponent).join("/")}`;

/** @param {Wire.FileEntry} entry */
const isFile = ({kind}) => !kind || kind === "file" || kind === "executable";

/** @param {Wire.FileEntry} entry */
const imageFormat = ({path = ""}) => /\.(png|jpe?g|gif|webp)$/i.exec(path)?.[1].toLowerCase().replace("jpg", "jpeg");

const textNames = /\.(json|txt|csv|tsv|log|out|err|md|ya?ml|toml|xml|py|r|sh)$/i;

/** @param {Wire.FileEntry} entry */
function hasPreview(entry) {
  const size = Number(entry.sizeBytes ?? 0);
  return (
    isFile(entry) && (imageFormat(entry) ? size <= imageLimit : size <= textLimit && textNames.test(`${entry.path}`))
  );
}

/**
 * Shows a small picture or text. A file is never interpreted as a document.
 * @param {Store} store
 * @param {Wire.FileEntry} entry
 */
function preview(store, entry) {
  const [resource, format] = [fileResource(store, entry.path), imageFormat(entry)];
  const shown = keep(`preview ${resource} ${entry.modifiedUnixSeconds}`, (signal) => {
    const state = {content: /** @type {Child} */ (h("small", null, "Loading…"))};
    const load = async () => {
      const blob = await (await request(resource, {signal})).blob();
      if (!format) return h("pre", {tabindex: 0}, await blob.slice(0, textLimit).text());
      const src = URL.createObjectURL(new Blob([blob], {type: `image/${format}`}));
      signal.addEventListener("abort", () => URL.revokeObjectURL(src));
      return h("img", {src, alt: entry.path});
    };
    load()
      .catch((error) => h("small", null, asProblem(error).message))
      .then((content) => Object.assign(state, {content}))
      .then(redraw);
    return state;
  });
  return h("li", {key: entry.path}, h("strong", null, baseName(entry.path)), shown.content);
}

/**
 * One page of a folder, from a list of all files.
 * @param {Wire.FileEntry[]} files
 * @param {string} prefix
 * @returns {Wire.FileListReply}
 */
function pageOf(files, prefix, start = 0) {
  /** @type {Map<string, Wire.FileEntry>} */
  const entries = new Map();
  for (const file of files.filter(({path}) => path?.startsWith(prefix))) {
    const [name, deeper] = `${file.path}`.slice(prefix.length).split("/");
    entries.set(name, deeper ? {path: prefix + name, kind: "folder"} : file);
  }
  const first = start < entries.size ? start : 0;
  const next = first + pageSize;
  return {entries: [...entries.values()].slice(first, next), nextPageToken: next < entries.size ? `${next}` : ""};
}

/**
 * @param {Store} store
 * @returns {Column<Wire.FileEntry>[]}
 */
function columns(store, hasTimes = false) {
  /** @param {Wire.FileEntry} entry */
  const name = (entry) => {
    const {path, kind, target} = entry;
    if (kind === "folder") return h("a", {href: addressWith({path, file: "", page: ""})}, `${baseName(path)}/`);
    if (hasPreview(entry)) return h("a", {href: addressWith({file: path})}, baseName(path));
    return [baseName(path), target && h("span.muted", null, ` → ${target}`)];
  };
  /** @param {Wire.FileEntry} entry */
  const download = ({path}) => {
    const props = {href: downloadAddress(fileResource(store, path)), download: ""};
    return h("a.button.quiet", {...props, "aria-label": `Download ${baseName(path)}`}, "Download");
  };
  /** @type {Column<Wire.FileEntry>} */
  const modified = {title: "Modified", minor: true, cell: (entry) => moment(entry.modifiedUnixSeconds)};
  return [
    {title: "Name", cell: name},
    {title: "Size", kind: "number", cell: (entry) => isFile(entry) && bytes(entry.sizeBytes)},
    ...(hasTimes ? [modified] : []),
    actionColumn((entry) => isFile(entry) && download(entry)),
  ];
}

/**
 * Replaces the remedy that names an option of the API.
 * @param {string} refusal
 */
const forPage = (refusal) =>
  refusal.replace(/add replace=true, or name another path/, "upload it again to replace it, or rename it");

/**
 * Uploads files one after the other, asks before it replaces any, and names those that were refused.
 * @param {Store} store
 * @param {string} prefix
 * @param {Wire.FileEntry[]} listed
 */
function uploader(store, prefix, listed) {
  const state = keep(`upload ${store.resource}`, () => ({progress: ""}));
  /** @type {(files: File[], replaced: File[]) => Promise<string | void>} */
  const upload = async (files, replaced) => {
    const refusals = [];
    for (const [index, file] of files.entries()) {
      state.progress = `Uploading ${index + 1} of ${files.length}…`;
      redraw();
      const query = queryText({replace: replaced.includes(file)});
      try {
        await send("PUT", fileResource(store, prefix + file.name) + query, file);
      } catch (error) {
        const reason = h("div.tone.bad", null, sentence(forPage(asProblem(error).message)));
        refusals.push(h("li", null, h("span", null, h("strong", null, file.name), reason)));
      }
    }
    state.progress = "";
    const total = count(files.length, "file");
    if (!refusals.length) return `Uploaded ${total}.`;
    show(`Uploaded ${files.length - refusals.length} of ${total}`, [
      h("p.muted", null, `Not uploaded to ${store.name}:`),
      h("ul.files", null, refusals),
    ]);
  };
  /** @param {File[]} files */
  const receive = (files) => {
    const replaced = files.filter((file) => listed.some(({path}) => path === prefix + file.name));
    if (!replaced.length) return attempt(() => upload(files, []));
    const text = replaced.map((file) => file.name).join(", ");
    const question = {title: `Replace ${count(replaced.length, "file")}?`, text, verb: "Replace", danger: true};
    ask(question, () => upload(files, replaced));
  };
  return {receive, progress: state.progress};
}

/**
 * The content of a card. The folder, the page and the chosen file are parameters of the address.
 * @param {Store} store
 */
export function fileBrowser(store) {
  const {path: asked = "", file, page} = route().query;
  const listing = read(store.resource, store.isResult ? {} : {path: asked, pageSize, pageToken: page}, freshness);
  /** @type {Wire.FileEntry[]} */
  const results = listing.data?.files ?? [];
  // The address may still name a folder of the call that was shown before.
  const folder = !store.isResult || results.some(({path}) => path?.startsWith(`${asked}/`)) ? asked : "";
  const prefix = folder && `${folder}/`;
  /** @type {Wire.FileListReply} */
  const {entries = [], nextPageToken} = store.isResult
    ? pageOf(results, prefix, Number(page) || 0)
    : (listing.data ?? {});
  const uploads = store.isWritable && uploader(store, prefix, entries);
  const parts = folder ? folder.split("/") : [];
  const trail = [store.name, ...parts].map((name, depth) => {
    const href = addressWith({path: parts.slice(0, depth).join("/"), file: "", page: ""});
    return depth === parts.length ? h("strong", null, name) : [h("a", {href}, name), " / "];
  });
  const label = h("span.muted", null, "Folder: ");
  const archive = (page || entries.length > 1 || !entries.every(isFile)) && store.archive?.(folder);
  const tools = [
    archive && h("a.button.quiet", {href: archive, download: ""}, icon("download"), "Download all"),
    uploads && [
      h("span.muted", {role: "status"}, uploads.progress),
      button("Refresh", () => refresh(), "quiet"),
      filePicker("Upload files", uploads.receive),
    ],
  ];
  const previewable = entries.filter(hasPreview);
  const chosen = previewable.filter(({path}) => path === file);
  const shown = chosen.length || !store.isResult ? chosen : previewable.slice(0, previewCount);
  const hasTimes = entries.some((entry) => entry.modifiedUnixSeconds);
  return h(
    "div.browser",
    uploads ? dropTarget(uploads.receive) : null,
    h("header", null, h("nav", {"aria-label": "Folder"}, label, trail), h("div.actions", null, tools)),
    loaded(listing, () => [
      shown.length > 0 &&
        h(
          "ul.results.padded",
          null,
          shown.map((entry) => preview(store, entry)),
        ),
      entries.length
        ? table("Files", columns(store, hasTimes), entries)
        : empty("No files", uploads && "Drop files here to upload them."),
      pager(nextPageToken),
    ]),
  );
}

/** @param {string} version `NAME@VERSION` */
export const datasetFiles = (version) =>
  fileBrowser({
    name: version,
    resource: `datasets/${encodeURIComponent(version)}/files`,
    archive: (folder) => downloadAddress(`datasets/${encodeURIComponent(version)}/archive`, {paths: folder}),
  });
