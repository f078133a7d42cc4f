// Describes elements as values, and brings the document in line with them. Strings only ever become text nodes.

/** @type {WeakMap<Node, Tag>} */
const drawn = new WeakMap();

/**
 * Describes an element. `selector` is a tag with classes, such as `p.muted`. The property `key` identifies an element
 * among its siblings, `css` sets styles, `after` is called with the element whenever it has been drawn, and
 * `mount` is an element of other code, which becomes its only child.
 * @param {string} selector
 * @param {Record<string, any> | null} [props]
 * @param {Child[]} children
 * @returns {Tag}
 */
export function h(selector, props, ...children) {
  const [tag, ...classes] = selector.split(".");
  return {tag, props: {...props, class: [...classes, props?.class].filter(Boolean).join(" ") || null}, children};
}

/**
 * @param {Child} child
 * @returns {(Tag | string)[]}
 */
function flatten(child) {
  if (Array.isArray(child)) return child.flatMap(flatten);
  // An absent child keeps its place, so that its siblings keep their elements.
  if (!child && child !== 0) return [""];
  return [typeof child === "number" ? String(child) : child];
}

/**
 * The text of a description, with times in ISO 8601.
 * @param {Child} child
 * @returns {string}
 */
export function textOf(child) {
  return flatten(child)
    .map((one) => (typeof one === "string" ? one : (one.props.datetime ?? textOf(one.children))))
    .join("");
}

/**
 * @param {Element} element
 * @param {Tag} next
 */
function update(element, next) {
  const before = drawn.get(element)?.props ?? {};
  drawn.set(element, next);
  for (const name of Object.keys({...before, ...next.props})) {
    const value = next.props[name];
    if (value === before[name] || ["key", "after", "mount"].includes(name)) continue;
    if (name.startsWith("on")) Object.assign(element, {[name]: value});
    else if (name === "css") Object.assign(/** @type {HTMLElement} */ (element).style, value);
    else if (value === false || value === null || value === undefined) element.removeAttribute(name);
    else element.setAttribute(name, value === true ? "" : value);
    // After the user has typed, only the property changes what an input shows.
    if (name === "value" && "value" in element && element !== document.activeElement) {
      Object.assign(element, {value: value ?? ""});
    }
  }
  if (!next.props.mount) render(element, next.children);
  else if (element.firstChild !== next.props.mount) element.replaceChildren(next.props.mount);
  next.props.after?.(element);
}

/**
 * Names siblings by their keys, or else by their order.
 * @param {(Tag | string)[]} items
 */
function identities(items) {
  /** @type {Map<string, number>} */
  const seen = new Map();
  return items.map((item) => {
    const key = typeof item === "string" ? "" : String(item.props.key ?? "");
    seen.set(key, (seen.get(key) ?? 0) + 1);
    return `${typeof item === "string" ? "" : item.tag} ${seen.get(key)} ${key}`;
  });
}

/**
 * Changes only what differs, so that focus, selection, scroll positions and typed text are kept.
 * @param {Element} parent
 * @param {Child} content
 */
export function render(parent, content) {
  const items = flatten(content);
  const wanted = identities(items);
  const nodes = [...parent.childNodes];
  const present = new Map(identities(nodes.map((node) => drawn.get(node) ?? "")).map((id, i) => [id, nodes[i]]));
  const kept = new Set(wanted);
  for (const [id, node] of present) if (!kept.has(id)) node.remove();
  let place = parent.firstChild;
  items.forEach((item, index) => {
    const node = present.get(wanted[index]) ?? create(item, parent);
    if (node === place) place = node.nextSibling;
    else parent.insertBefore(node, place);
    if (typeof item !== "string") update(/** @type {Element} */ (node), item);
    else if (node.nodeValue !== item) node.nodeValue = item;
  });
}

/**
 * @param {Tag | string} item
 * @param {Element} parent
 * @returns {Node}
 */
function create(item, parent) {
  if (typeof item === "string") return document.createTextNode(item);
  return document.createElementNS(item.tag === "svg" ? "http://www.w3.org/2000/svg" : parent.namespaceURI, item.tag);
}

/** @param {string} id */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** Asks for the page to be drawn again. */
export const redraw = () => void dispatchEvent(new Event("redraw"));
