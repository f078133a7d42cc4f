// The manual that is installed on the web server, so that no internet is needed.

import {asProblem, installedFile} from "../api.js";
import {h, redraw} from "../dom.js";
import {keep} from "../live.js";
import {markdown} from "../markdown.js";
import {loaded} from "../parts.js";
import {address} from "../route.js";

/**
 * The file and the anchor that a link on `page` leads to; nothing if that is outside of the manual.
 * @param {string} target
 * @param {string} page
 */
function resolve(target, page) {
  const {protocol, pathname, hash} = new URL(target, `file:///manual/${page}`);
  if (protocol !== "file:" || !pathname.startsWith("/manual/")) return [];
  // A lowercase name without an extension is a folder.
  const file = pathname.replace(/(\/[a-z-]+)\/?$/, "$1/README.md");
  return [file.slice("/manual/".length), hash.slice(1)];
}

/** @type {RoutedView} */
export function manual({name, query: {at}}) {
  const [page = "README.md"] = resolve(`./${name}`, "");
  const file = keep(`manual ${page}`, () => {
    /** @type {{data?: {text: string}, problem?: Problem}} */
    const state = {};
    installedFile(`manual/${page}`)
      .then((text) => Object.assign(state, {data: {text}}))
      .catch((error) => Object.assign(state, {problem: asProblem(error)}))
      .then(redraw);
    return state;
  });
  const visit = keep(`anchor ${page} ${at}`, () => ({hasScrolled: false}));
  /** @param {Element} heading */
  const after = (heading) => {
    if (!visit.hasScrolled) requestAnimationFrame(() => heading.scrollIntoView());
    visit.hasScrolled = true;
  };
  /** @type {import("../markdown.js").Context} */
  const context = {
    link(target, text) {
      if (/^https?:/.test(target)) return h("a", {href: target, rel: "noreferrer"}, text);
      const [other, anchor] = resolve(target, page);
      return other ? h("a", {href: address("manual", other, {at: anchor})}, text) : text;
    },
    image(target, alt) {
      const [source] = resolve(target, page);
      return source ? h("img", {src: `manual/${source}`, alt}) : alt;
    },
    heading: (anchor) => (anchor === at ? {after} : {}),
  };
  const isMarkdown = page.endsWith(".md");
  const [firstLine = "", title = page] = (isMarkdown && /^# (.*)/.exec(file.data?.text ?? "")) || [];
  return {
    title: title.replaceAll("`", ""),
    body: loaded(file, ({text}) =>
      h(
        "article.card.prose",
        null,
        isMarkdown ? markdown(text.slice(firstLine.length), context) : h("pre", null, text),
      ),
    ),
  };
}
