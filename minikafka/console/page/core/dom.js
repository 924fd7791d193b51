// A minimal virtual DOM. Views describe the page as a tree of values, and `patch` updates only the
// nodes that differ. Focus, selection and scroll position therefore survive updates, and text is
// never interpreted as markup.

/**
 * @typedef {Record<string, unknown>} Props Names that start with `on` are event listeners,
 *   and names that start with `--` are CSS custom properties.
 * @typedef {{ tag: string, props: Props, children: Tree[] }} Tag
 * @typedef {Tag | string} Tree
 * @typedef {Tree | number | false | null | undefined | Child[]} Child
 */

const SVG = "http://www.w3.org/2000/svg";
/** @type {WeakMap<Node, Tag>} */
const described = new WeakMap();

/**
 * Describe an element, as in `h("a.button.quiet", { href }, "text")`. The `key` property identifies
 * the element among its siblings.
 * @param {string} selector @param {Props | null} [props] @param {Child[]} children @returns {Tag}
 */
export function h(selector, props, ...children) {
  const [tag = "div", ...classes] = selector.split(".");
  const names = [...classes, props?.class].filter(Boolean).join(" ");
  return { tag, props: { ...props, class: names || null }, children: children.flatMap(trees) };
}

/**
 * Flatten a child into trees. An omitted child becomes empty text, so that its siblings keep their
 * identity.
 * @param {Child} child @returns {Tree[]}
 */
function trees(child) {
  if (Array.isArray(child)) return child.flatMap(trees);
  if (typeof child === "number") return [String(child)];
  return [child || ""];
}

/**
 * Update the children of `parent` to match `wanted`.
 * @param {Element} parent @param {Tree[]} wanted
 */
export function patch(parent, wanted) {
  const present = [...parent.childNodes];
  const had = identities(present.map((node) => described.get(node) ?? ""));
  const nodes = new Map(present.map((node, index) => [had[index], node]));
  const needed = identities(wanted);
  const kept = new Set(needed);
  for (const [identity, node] of nodes) if (!kept.has(identity ?? "")) node.remove();
  let next = parent.firstChild;
  wanted.forEach((tree, index) => {
    const node = nodes.get(needed[index]) ?? create(tree, parent);
    update(node, tree);
    // Moving an element would lose its focus and selection, so skip over text nodes instead.
    if (node instanceof Element && node.parentNode) {
      while (next instanceof Text) next = next.nextSibling;
    }
    if (node === next) next = node.nextSibling;
    else parent.insertBefore(node, next);
  });
}

/**
 * Return an id for each sibling, made of its kind and its index among that kind.
 * @param {Tree[]} siblings
 */
function identities(siblings) {
  const counts = new Map();
  return siblings.map((tree) => {
    const kind = typeof tree === "string" ? "" : `${tree.tag} ${tree.props.key ?? ""}`;
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
    return `${kind} ${counts.get(kind)}`;
  });
}

/** @param {Tree} tree @param {Element} parent @returns {ChildNode} */
function create(tree, parent) {
  if (typeof tree === "string") return document.createTextNode(tree);
  const isDrawn = tree.tag === "svg" || parent.namespaceURI === SVG;
  return isDrawn ? document.createElementNS(SVG, tree.tag) : document.createElement(tree.tag);
}

/** @param {Node} node @param {Tree} tree */
function update(node, tree) {
  if (typeof tree === "string") {
    if (node.nodeValue !== tree) node.nodeValue = tree;
    return;
  }
  if (described.get(node) === tree) return;
  const element = /** @type {HTMLElement} */ (node);
  const before = described.get(node)?.props ?? {};
  described.set(node, tree);
  patch(element, tree.children);
  for (const name of Object.keys({ ...before, ...tree.props })) {
    if (name !== "key" && before[name] !== tree.props[name]) set(element, name, tree.props[name]);
  }
}

/** @param {HTMLElement} element @param {string} name @param {unknown} value */
function set(element, name, value) {
  if (name.startsWith("on") || name === "checked") Reflect.set(element, name, value ?? null);
  else if (name === "value") setValue(element, String(value ?? ""));
  else if (name.startsWith("--")) element.style.setProperty(name, String(value ?? ""));
  else if (value === null || value === undefined || value === false) element.removeAttribute(name);
  else element.setAttribute(name, value === true ? "" : String(value));
}

/**
 * Set a form control's value only if it differs, because setting it moves the caret.
 * @param {HTMLElement} element @param {string} text
 */
function setValue(element, text) {
  if (element.tagName === "OPTION") element.setAttribute("value", text);
  else if (Reflect.get(element, "value") !== text) Reflect.set(element, "value", text);
}
