// Users, tokens and secrets.

import {isAdmin, path, send, session} from "../api.js";
import {actButton, askButton, nameField, removeButton, show, toast} from "../dialog.js";
import {h} from "../dom.js";
import {capitalized, moment, none, parseDuration} from "../format.js";
import {read} from "../live.js";
import {badge, button, empty, input, loaded} from "../parts.js";
import {address} from "../route.js";
import {actionColumn, filters, tableCard} from "../table.js";
import {linkTo} from "./sign-in.js";

const freshness = {topics: ["audit"]};

/**
 * @param {string} label
 * @param {string} text
 * @param {number | undefined} expiry
 * @param {Child} [more]
 */
const showSecret = (label, text, expiry, more) =>
  show(`Copy the ${label.toLowerCase()} now`, [
    h("p.muted", null, "It is not shown again. It expires ", moment(expiry), "."),
    input({name: "secret", label, value: text}, {readonly: true}),
    navigator.clipboard && button("Copy", () => navigator.clipboard.writeText(text).then(() => toast("Copied."))),
    more,
  ]);

/** @type {Record<string, string>} */
const roleLabels = {
  "": "submit, or an existing user's own role",
  call: "call: only uses the tools of the catalogue",
  read: "read: only looks",
  submit: "submit: runs jobs and uses tools",
  admin: "admin: does everything",
};
/** @type {(roles: string[]) => [string, string][]} */
const roleOptions = (roles) => roles.map((role) => [role, roleLabels[role] ?? role]);

/** @param {"user" | "node"} kind */
export function inviteButton(kind) {
  const roles =
    kind === "user" ? ["submit", "call", "read", "admin"] : isAdmin() ? ["worker", "gateway", "owned"] : ["owned"];
  /** @type {Field[]} */
  const fields = [
    kind === "user"
      ? {name: "user", label: "Name", required: true}
      : {name: "site", label: "Site", hint: "Empty means the leader's."},
    {name: "role", label: "Role", options: roleOptions(kind === "user" ? ["", ...roles] : roles)},
  ];
  if (kind === "user") fields.push({name: "existing", label: "This person is a user already", type: "checkbox"});
  const title = `Invite a ${kind}`;
  const text =
    kind === "user"
      ? "You get a link to send to that person. It works once, within a day."
      : "You get a command to run on the new machine. An owned node runs only your jobs, and needs no root.";
  return askButton(title, {title, text, fields, verb: "Invite"}, async ({existing, ...values}) => {
    const role = values.role || (existing ? "same" : "");
    /** @type {Wire.InviteReply} */
    const {token = "", invitation} = await send("POST", "invitations", {...values, role, isExistingUser: !!existing});
    const expiry = invitation?.expiresUnixSeconds;
    if (kind === "node") return showSecret("Command", `godwitd join ${token}`, expiry);
    showSecret("Link", linkTo(token), expiry, [
      location.hostname === "127.0.0.1" &&
        h("small", null, "This address works only on this computer. The link can be pasted into a shared page."),
      h("p.muted", null, "For the command line, send this in place of the link."),
      input({name: "command", label: "Command", value: `godwit join ${token}`}, {readonly: true}),
    ]);
  });
}

/** @param {Wire.User} user */
function userAction({name, state}) {
  /** @param {boolean} enable */
  const post = (enable) =>
    send("POST", path`users/${name}/disable`, {enable}).then(
      () => `User ${name} is ${enable ? "enabled" : "disabled"}.`,
    );
  if (state === "disabled") return actButton("Enable", () => post(true), "quiet");
  const question = {
    title: `Disable ${name}?`,
    text: "Their tokens and sessions end, and their schedules are held.",
    danger: true,
    style: "quiet",
  };
  return name !== session.user && askButton("Disable", question, () => post(false));
}

/**
 * The cluster stores no role for a user with a certificate, so that is taken from their invitation or tokens.
 * @param {Wire.User} user
 * @param {Wire.Invitation[]} invitations
 * @param {Wire.Token[]} tokens
 */
function roleOf({name, role, state, issuer}, invitations, tokens) {
  if (role || issuer) return role ?? none;
  const own = tokens.filter(({user}) => user === name);
  const granted = [
    ...invitations.filter((one) => one.user === name && (state === "invited" ? one.state === "open" : one.usedBy)),
    ...own.filter((token) => token.isRenewable),
  ];
  /** @param {{role?: string}[]} grants */
  const highest = (grants) => ["admin", "submit", "read", "call"].find((one) => grants.some(({role}) => role === one));
  const known = highest([...granted, ...own]);
  if (!known) return "As in the certificate";
  // A token may have a lesser role than the certificate that made it.
  return known === "admin" || known === highest(granted) ? known : `At least ${known}`;
}

/** @returns {View} */
export function users() {
  const invitations = read("invitations", {}, freshness).data?.invitations ?? [];
  const tokens = read("tokens", {all: true}, freshness).data?.tokens ?? [];
  /** @type {Column<Wire.User>[]} */
  const columns = [
    {title: "Name", cell: (user) => h("a", {href: address("jobs", "", {user: user.name})}, user.name)},
    {title: "State", cell: (user) => badge(user.state)},
    {title: "Role", cell: (user) => roleOf(user, invitations, tokens)},
    {title: "Signs in with", minor: true, cell: (user) => user.provider ?? "Link or certificate"},
    {title: "Email", minor: true, cell: (user) => user.email ?? none},
    {title: "Accounts", kind: "text", minor: true, cell: (user) => user.accounts?.join(", ") ?? none},
    {title: "Last login", minor: true, cell: (user) => moment(user.confirmedUnixSeconds)},
    {title: "Tokens", kind: "number", minor: true, cell: (user) => user.tokenCount ?? 0},
    actionColumn(userAction),
  ];
  const nothing = empty("No users", "Invite somebody, or set up single sign-on with 'godwit access login'.");
  return {
    title: "Users",
    note: "People who have logged in or made a token.",
    actions: isAdmin() && inviteButton("user"),
    body: loaded(read("users", {}, freshness), (reply) => tableCard("All users", columns, reply.users, nothing)),
  };
}

function newTokenButton() {
  const lesser = {submit: ["read", "call"], admin: ["read", "call", "submit"]}[session.role] ?? [];
  /** @type {Field[]} */
  const fields = [
    {name: "name", label: "What is it for?", required: true},
    {name: "role", label: "Role", options: roleOptions([...lesser, session.role])},
    {
      name: "lifetime",
      label: "Lifetime",
      hint: "For example 8h or 30d. Empty means 30 days, or as long as you may grant.",
    },
  ];
  return askButton("New token", {fields, verb: "Create", style: "primary"}, async ({name, role, lifetime}) => {
    /** @type {Wire.TokenReply} */
    const {secret = "", token} = await send("POST", "tokens", {name, role, lifetimeSeconds: parseDuration(lifetime)});
    showSecret("Token", secret, token?.expiresUnixSeconds);
  });
}

/** @type {RoutedView} */
export function tokens({query}) {
  /** @param {Wire.Token} token */
  const revoke = ({id, name, kind, isRenewable}) =>
    removeButton(`the ${kind} ${name ?? id}`, path`tokens/${id}`, `The ${kind} is revoked.`, {
      verb: "Revoke",
      text: isRenewable
        ? "This is a personal link. It stops working at once, and its user then needs a new invitation."
        : "It stops working at once.",
    });
  /** @type {Column<Wire.Token>[]} */
  const columns = [
    {title: "Name", cell: (token) => token.name ?? none},
    {title: "Kind", cell: (token) => capitalized(token.kind)},
    {title: "ID", minor: true, cell: (token) => h("code", null, token.id)},
    {title: "User", minor: true, cell: (token) => token.user},
    {title: "Role", minor: true, cell: (token) => token.role},
    {title: "Created", minor: true, cell: (token) => moment(token.createdUnixSeconds)},
    {title: "Expires", cell: (token) => moment(token.expiresUnixSeconds)},
    actionColumn(revoke),
  ];
  return {
    title: "Tokens",
    note: [
      "Programs use a token to call the ",
      h("a", {href: "api/v1/openapi.json"}, "API"),
      ". Sessions and logins are listed too.",
    ],
    actions: newTokenButton(),
    body: [
      isAdmin() && filters([{name: "all", label: "Of all users", type: "checkbox"}]),
      loaded(read("tokens", {all: query.all}, freshness), (reply) =>
        tableCard("Tokens and sessions", columns, reply.tokens, empty("No tokens")),
      ),
    ],
  };
}

/** @returns {View} */
export function secrets() {
  /** @param {string} [old] */
  const setButton = (old) => {
    const fields = [...(old ? [] : [nameField]), {name: "value", label: "Value", type: "password", required: true}];
    const title = old ? `Replace the secret ${old}` : "New secret";
    return askButton(
      old ? "Replace" : title,
      {title, fields, verb: "Save", style: old ? "quiet" : "primary"},
      async ({name = old, value}) => {
        await send("PUT", path`secrets/${name}`, new Blob([value]));
        return `The secret ${name} is saved.`;
      },
    );
  };
  /** @type {Column<Wire.SecretSummary>[]} */
  const columns = [
    {title: "Name", cell: (secret) => secret.name},
    {title: "Set", cell: (secret) => moment(secret.setUnixSeconds)},
    actionColumn(({name}) => [
      setButton(name),
      removeButton(`the secret ${name}`, path`secrets/${name}`, `The secret ${name} is removed.`),
    ]),
  ];
  return {
    title: "Secrets",
    note: "Passwords and keys that your jobs can name. Their values are never shown.",
    actions: setButton(),
    body: loaded(read("secrets", {}, freshness), (reply) =>
      tableCard("Your secrets", columns, reply.secrets, empty("No secrets")),
    ),
  };
}
