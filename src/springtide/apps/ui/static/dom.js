// Renders a tree of h() nodes by updating the DOM in place, which preserves focus and scrolling.
// Strings only ever become text nodes or attribute values, never markup.

const rendered = new WeakMap();

/** Describes an element. A changed `key` replaces it; `ref` receives it after every render. */
export function h(tag, props, ...children) {
  return { tag, props: props ?? {}, children };
}

/** Updates the children of `parent`. An absent child keeps its position as empty text. */
export function render(children, parent) {
  const nodes = children.flat(Infinity);
  let current = parent.firstChild;
  for (const node of nodes) {
    const next = node?.tag ? updateElement(current, node) : updateText(current, node);
    if (!current) parent.append(next);
    else if (next !== current) current.replaceWith(next);
    current = next.nextSibling;
  }
  while (parent.childNodes.length > nodes.length) parent.lastChild.remove();
}

function updateText(current, value) {
  const text = value === false ? "" : String(value ?? "");
  return current instanceof Text && current.data === text ? current : new Text(text);
}

function updateElement(current, { tag, props, children }) {
  const isReusable = current?.localName === tag && rendered.get(current)?.key === props.key;
  const element = isReusable ? current : document.createElement(tag);
  const before = rendered.get(element) ?? {};
  // Children come first: a select needs its options before its value.
  render(children, element);
  for (const name of Object.keys({ ...before, ...props })) {
    if (name === "value" || props[name] !== before[name]) setProp(element, name, props[name]);
  }
  rendered.set(element, props);
  props.ref?.(element);
  return element;
}

function setProp(element, name, value) {
  if (name === "key" || name === "ref") return;
  if (name === "style") element.style.cssText = value ?? "";
  else if (name.startsWith("on") || name === "value" || name === "defaultValue") {
    if (element[name] !== value) element[name] = value ?? null;
  } else if (value === undefined || value === false) element.removeAttribute(name);
  else element.setAttribute(name, value);
}
