// The frame around all views: navigation, the session, and drawing.

import {asProblem, isAdmin, maySubmit, resumeSession, session, signIn, signOut} from "./api.js";
import {attempt, closeDialog} from "./dialog.js";
import {byId, h, redraw, render} from "./dom.js";
import {capitalized} from "./format.js";
import {icon} from "./icons.js";
import {outage, settle} from "./live.js";
import {empty, loaded, notice} from "./parts.js";
import {address, route} from "./route.js";
import {secrets, tokens, users} from "./views/access.js";
import {audit} from "./views/audit.js";
import {catalogue, functionView} from "./views/catalogue.js";
import {job} from "./views/job.js";
import {jobs} from "./views/jobs.js";
import {machines} from "./views/machines.js";
import {node, nodes} from "./views/nodes.js";
import {overview} from "./views/overview.js";
import {accounts, queue} from "./views/queue.js";
import {service, services} from "./views/services.js";
import {signInView} from "./views/sign-in.js";
import {site, sites} from "./views/sites.js";
import {submit} from "./views/submit.js";
import {usage} from "./views/usage.js";

/** @typedef {(route: Route) => View} Draw */
/** @type {Record<string, {label: string, group?: string, all: Draw, one?: Draw, isOffered?: () => boolean}>} */
const sections = {
  overview: {label: "Overview", group: "Work", all: overview},
  jobs: {label: "Jobs", group: "Work", all: jobs, one: job},
  queue: {label: "Queue", group: "Work", all: queue},
  services: {label: "Services", group: "Work", all: services, one: service},
  catalogue: {label: "Catalogue", group: "Work", all: catalogue, one: functionView},
  nodes: {label: "Nodes", group: "Cluster", all: nodes, one: node},
  sites: {label: "Sites", group: "Cluster", all: sites, one: site},
  machines: {label: "Machines", group: "Cluster", all: machines},
  accounts: {label: "Accounts", group: "Cluster", all: accounts},
  usage: {label: "Usage", group: "Cluster", all: usage},
  audit: {label: "Audit log", group: "Access", all: audit},
  users: {label: "Users", group: "Access", all: users, isOffered: isAdmin},
  tokens: {label: "Tokens", group: "Access", all: tokens},
  secrets: {label: "Secrets", group: "Access", all: secrets, isOffered: maySubmit},
  submit: {label: "Submit", all: submit},
};

const root = document.documentElement;
let isMenuOpen = false;
let shownView = "";
let shownUser = "";

/** @param {string} theme `light`, `dark`, or `system`. */
function setTheme(theme) {
  root.dataset.theme = theme;
  localStorage.setItem("godwit.theme", theme);
  redraw();
}

/** @param {string} current */
function sidebar(current) {
  const groups = ["Work", "Cluster", "Access"].map((group) => {
    const offered = Object.entries(sections).filter(([, one]) => one.group === group && (one.isOffered?.() ?? true));
    const items = offered.map(([id, {label}]) => {
      const props = {href: address(id), "aria-current": id === current && "page", onclick: () => setMenu(false)};
      return h("a", props, icon(/** @type {import("./icons.js").IconName} */ (id)), label);
    });
    return h("div", {role: "group", "aria-label": group}, h("small", {"aria-hidden": "true"}, group), items);
  });
  const theme = root.dataset.theme ?? "system";
  const next = {system: "light", light: "dark"}[theme] ?? "system";
  /**
   * @param {import("./icons.js").IconName} name
   * @param {string} label
   * @param {() => void} onclick
   */
  const tool = (name, label, onclick, props = {}) =>
    h("button.button.quiet", {"aria-label": label, title: label, onclick, ...props}, icon(name));
  const cluster = h("span", null, h("strong", null, "Godwit"), h("small", null, session.cluster));
  return h(
    "header.sidebar",
    {class: isMenuOpen && "open"},
    h("button.button.skip", {onclick: () => byId("title").focus()}, "Skip to the content"),
    h(
      "div.brand",
      null,
      h("a", {href: address("overview")}, h("img", {src: "icon.svg", alt: ""}), cluster),
      tool("menu", "Menu", () => setMenu(!isMenuOpen), {"aria-expanded": `${isMenuOpen}`}),
    ),
    maySubmit() && h("a.button.primary", {href: address("submit")}, icon("plus"), "Submit"),
    h("nav", {"aria-label": "Views"}, groups),
    h(
      "div.who",
      null,
      h("span", null, h("strong", null, session.user), h("small", null, `Role: ${session.role}`)),
      tool("theme", `Theme: ${theme}. Change to ${next}`, () => setTheme(next)),
      tool("leave", "Sign out", () => attempt(signOut)),
    ),
  );
}

/** @param {boolean} isOpen */
function setMenu(isOpen) {
  isMenuOpen = isOpen;
  redraw();
}

/**
 * @param {Route} place
 * @returns {View}
 */
function viewAt(place) {
  const section = Object.hasOwn(sections, place.section) ? sections[place.section] : undefined;
  const draw = place.name ? section?.one : section?.all;
  const home = h("a.button", {href: address("overview")}, "Go to the overview");
  if (!draw) return {title: "No such view", body: h("div.card", null, empty("This address leads nowhere", "", home))};
  try {
    return draw(place);
  } catch (error) {
    console.error(error);
    return {title: section?.label ?? "", body: loaded({problem: asProblem(error)}, () => "")};
  }
}

function frame() {
  const place = route();
  place.section ||= "overview";
  const {title, status, note, actions, body} = viewAt(place);
  document.title = `${title} · Godwit`;
  const parent = place.name && sections[place.section]?.label;
  const heading = h(
    "div.heading",
    null,
    h(
      "div",
      null,
      parent && h("a.back", {href: address(place.section)}, parent),
      h("div.title", null, h("h1", {id: "title", tabindex: -1}, title), status),
      note && h("p.muted", null, note),
    ),
    h("div.actions", null, actions),
  );
  const reason = outage();
  const warning = reason && notice("warning", "What you see may be out of date. Reconnecting…", capitalized(reason));
  const main = h(
    "main",
    {key: `${place.section}/${place.name}`},
    h("div.outage", {role: "status"}, warning),
    heading,
    body,
  );
  return h("div.frame", null, sidebar(place.section), main);
}

function draw() {
  if (session.state !== "in") closeDialog();
  // Nothing that one user has typed or read may remain for the next.
  if (session.user && shownUser && session.user !== shownUser) return location.reload();
  shownUser ||= session.user;
  render(byId("app"), session.state === "in" ? frame() : signInView());
  settle();
  const view = `${route().section}/${route().name}`;
  if (shownView && shownView !== view) {
    // A screen reader then announces the new view.
    byId("title")?.focus();
    scrollTo(0, 0);
    closeDialog();
    setMenu(false);
  }
  shownView = view;
}

let isDrawing = false;
addEventListener("redraw", () => {
  if (isDrawing) return;
  isDrawing = true;
  const now = () => {
    if (!isDrawing) return;
    isDrawing = false;
    draw();
  };
  // Hidden tabs get no animation frames.
  requestAnimationFrame(now);
  setTimeout(now, 100);
});

/** Signs in with the token of a link, and takes that out of the address and the browser's history. */
async function followLink() {
  const [, kind, value] = /^#(token|error)=(.*)/.exec(location.hash) ?? [];
  if (!kind) return false;
  history.replaceState(null, "", sessionStorage.getItem("godwit.wanted") || address("overview"));
  sessionStorage.removeItem("godwit.wanted");
  const text = new URLSearchParams(`text=${value}`).get("text") ?? "";
  if (kind === "error") await resumeSession(text);
  else await signIn(text).catch((error) => resumeSession(asProblem(error).message));
  return true;
}

/** @param {EventTarget | null} [except] */
function closeMenus(except) {
  for (const menu of document.querySelectorAll("details.menu[open]")) {
    if (!(except instanceof Node && menu.contains(except))) menu.removeAttribute("open");
  }
}

addEventListener("click", (event) => closeMenus(event.target));
addEventListener("keydown", (event) => event.key === "Escape" && closeMenus());
addEventListener("hashchange", () => followLink().then(redraw));
document.addEventListener("visibilitychange", draw);
// Distances from now move on, also while nothing else changes.
setInterval(() => document.hidden || redraw(), 1000);

setTheme(localStorage.getItem("godwit.theme") ?? "system");
if (!(await followLink())) await resumeSession();
