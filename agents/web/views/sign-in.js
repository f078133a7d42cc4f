// What a visitor without a session sees.

import {asProblem, currentUser, path, resumeSession, send, session, signIn} from "../api.js";
import {h, redraw} from "../dom.js";
import {message, sentence} from "../format.js";
import {read} from "../live.js";
import {button, input, notice} from "../parts.js";

/**
 * The invitation that is being accepted, and then the token that it has given.
 * @type {{invitation: string, isBusy?: boolean, reply?: Wire.TokenReply} | undefined}
 */
let joining;

/**
 * The change of user that waits for an answer.
 * @type {{from: string, user: string, token: string} | undefined}
 */
let switching;

/**
 * The address that signs in with a token or opens an invitation. Browsers do not send its fragment to the server.
 * @param {string} token
 */
export const linkTo = (token) => `${location.origin}${location.pathname}#token=${token}`;

/**
 * The checksum at an invitation's end, which identifies it without being a secret.
 * @param {string} invitation
 */
const checksum = (invitation) => invitation.slice(-5);

/**
 * Signs in, but asks before it replaces another user's session, because anybody can send a link to their own account.
 * @param {string} token
 */
async function signInOrAsk(token) {
  const from = await currentUser();
  const other = await signIn(token, from);
  if (!other) return;
  switching = {from, ...other};
  Object.assign(session, {user: from, state: "out", note: ""});
  redraw();
}

/**
 * Signs in with a link or token. An invitation only waits for a click, because mail scanners run scripts too.
 * @param {string} text
 */
export async function enter(text) {
  const token = text.replace(/^.*#token=/s, "").trim();
  const invitation = /godwit1-[\w-]+$/.exec(token.replace(/\s/g, ""))?.[0];
  joining = switching = undefined;
  if (token.startsWith("godwit_") || !invitation) return signInOrAsk(token);
  // People come back through the mail that invited them.
  if (localStorage.getItem("godwit.accepted") === checksum(invitation)) {
    return resumeSession("You have accepted this invitation already. Open your personal link.");
  }
  joining = {invitation};
  Object.assign(session, {state: "out", note: ""});
  redraw();
}

/**
 * Runs a step of signing in, and shows its failure.
 * @param {() => Promise<void>} step
 */
async function attempt(step) {
  session.note = "";
  try {
    await step();
  } catch (error) {
    session.note = asProblem(error).message;
  }
  redraw();
}

/** @param {NonNullable<typeof joining>} current */
async function accept(current) {
  if (current.isBusy) return;
  // With the same secret, this browser gets the same token again if it is closed before the last step.
  const retrySecret = localStorage.getItem("godwit.retry") ?? crypto.getRandomValues(new BigUint64Array(4)).join("-");
  localStorage.setItem("godwit.retry", retrySecret);
  current.isBusy = true;
  redraw();
  try {
    current.reply = await send("POST", "join", {invitation: current.invitation, retrySecret});
  } finally {
    current.isBusy = false;
  }
}

/**
 * @param {string} invitation
 * @param {string} token
 */
async function finish(invitation, token) {
  await signInOrAsk(token);
  joining = undefined;
  localStorage.removeItem("godwit.retry");
  localStorage.setItem("godwit.accepted", checksum(invitation));
}

/**
 * The title and the content of the invitation's current step.
 * @param {NonNullable<typeof joining>} current
 * @returns {[string, Child]}
 */
function joiningStep(current) {
  const {secret, token} = current.reply ?? {};
  if (!secret) {
    const text = "The invitation works once. Accept it on a computer of your own, to sign in without a password.";
    const label = current.isBusy ? "Working…" : "Accept the invitation";
    return [
      "Welcome to Godwit",
      [h("p.muted", null, text), button(label, () => attempt(() => accept(current)), "primary")],
    ];
  }
  const link = linkTo(secret);
  const advice =
    "The link below signs you in on another computer, or after you have signed out. It is shown only now. Keep it " +
    "like a password, because anybody who has it can act as you. Then press Continue to sign in on this browser.";
  return [
    "Save your personal link",
    [
      h("p", null, "You are ", h("strong", null, token?.user), "."),
      h("p.muted", null, advice),
      input({name: "link", label: "Personal link", value: link}, {readonly: true}),
      navigator.clipboard && button("Copy", () => attempt(() => navigator.clipboard.writeText(link))),
      button("Continue", () => attempt(() => finish(current.invitation, secret)), "primary"),
    ],
  ];
}

/**
 * @param {NonNullable<typeof switching>} current
 * @returns {[string, Child]}
 */
function switchingStep({from, user, token}) {
  const text =
    `You are signed in as ${from}, but this link is for ${user}. If you switch, all that you upload or run belongs ` +
    `to ${user}. Switch only if that account is yours too.`;
  /** @param {() => Promise<unknown>} step */
  const answer = (step) => () =>
    attempt(async () => {
      await step();
      switching = undefined;
    });
  const [stay, change] = [answer(() => resumeSession()), answer(() => signIn(token))];
  return [
    "Switch to another user?",
    [h("p", null, text), button(`Stay signed in as ${from}`, stay, "primary"), button(`Switch to ${user}`, change)],
  ];
}

/** @param {SubmitEvent} event */
function onsubmit(event) {
  event.preventDefault();
  const text = String(new FormData(/** @type {HTMLFormElement} */ (event.target)).get("token"));
  attempt(() => enter(text));
}

export function signInView() {
  const logo = h("img", {src: "icon.svg", alt: ""});
  const problem = h("div", {role: "alert"}, session.note && notice("warning", sentence(session.note)));
  if (session.state === "loading")
    return h("main.entrance", null, session.note && [logo, h("h1", null, "Connecting…"), problem]);
  document.title = "Sign in · Godwit";
  // The question lapses when its session ends, for example in another tab.
  if (switching?.from !== session.user) switching = undefined;
  const question = switching ? switchingStep(switching) : joining && joiningStep(joining);
  if (question) {
    const [title, content] = question;
    const step = h("form.card", {onsubmit: (/** @type {SubmitEvent} */ event) => event.preventDefault()}, content);
    return h("main.entrance", {key: title}, logo, h("h1", null, title), problem, step);
  }
  /** @type {{name: string}[]} */
  const providers = read("login").data?.providers ?? [];
  // The view that was asked for is shown after the provider has sent the browser back.
  const onclick = () => sessionStorage.setItem("godwit.wanted", location.hash);
  const buttons = providers.map(({name}) =>
    h("a.button.primary", {href: path`api/v1/login/${name}`, onclick}, `Sign in with ${name}`),
  );
  const form = h(
    "form.card",
    {onsubmit},
    buttons,
    h(
      "p.muted",
      null,
      message(
        `${buttons.length ? "Or paste" : "Paste"} your invitation, your personal link or a token. If you have lost your link, ask your administrator for a new invitation. With the command line, run 'godwit web --link ${location.href.split("#")[0]}'.`,
      ),
    ),
    input({name: "token", label: "Link or token", type: "password", required: true}),
    location.hostname === "127.0.0.1" &&
      h("small", null, message("If 'godwit web' runs this server, use the newest link that it has printed.")),
    h("button.button", {class: !buttons.length && "primary"}, "Sign in"),
  );
  return h("main.entrance", {key: "sign-in"}, logo, h("h1", null, "Sign in to Godwit"), problem, form);
}
