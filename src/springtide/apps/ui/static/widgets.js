// Formatting and small components that the views share.

import { h } from "preact";
import { href, redraw, setView, view } from "ui/state.js";

const PAGE_SIZE = 8;
const pageSizes = new Map();

export const number = new Intl.NumberFormat("en", { maximumFractionDigits: 1 }).format;
export const percent = new Intl.NumberFormat("en", { style: "percent", roundingMode: "floor" })
  .format;
export const price = new Intl.NumberFormat("en", {
  minimumFractionDigits: 2,
  maximumFractionDigits: 4,
}).format;
export const plural = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;
export const muted = (text) => h("p", { class: "muted" }, text);
export const swatch = (color) =>
  h("i", { class: `swatch ${color}`, style: `--fill:var(--${color})` });

export function abbreviate(names, shown = 2) {
  const rest = names.length - shown;
  return names.slice(0, shown).join(", ") + (rest > 0 ? ` and ${number(rest)} more` : "");
}

export function link(changes, text, isCurrent = false) {
  return h("a", { href: href(changes), "aria-current": isCurrent }, text);
}

/** Links to another view, without the filters and selections of this one. */
export function viewLink(changes, text, isCurrent) {
  const reset = { q: "", show: "", type: "", node: "", device: "", reason: "" };
  return link({ ...reset, ...changes }, text, isCurrent);
}

export const nodeLink = (name) => viewLink({ view: "devices", q: name, node: name }, name);

export function panel(title, ...content) {
  return h("section", { class: "panel", "aria-label": title }, h("h2", null, title), content);
}

export const details = (title, content) => h("details", null, h("summary", null, title), content);

export function emptyView(title, text, command) {
  return h("div", { class: "empty" }, h("h2", null, title), muted(text), h("code", null, command));
}

/** Shows figures by label, omitting absent ones. */
export function figures(values) {
  const items = Object.entries(values)
    .filter(([, value]) => value)
    .map(([label, value]) => h("div", null, h("dt", null, label), h("dd", null, value)));
  return h("dl", { class: "figures" }, items);
}

/** A drop-down for the view state `name`. `options` are pairs of value and text. */
export function select(label, name, options, value = view[name] ?? "") {
  const onChange = (event) => setView({ [name]: event.target.value });
  const items = options.map(([value, text]) => h("option", { value }, text));
  return h("label", null, label, h("select", { name, value, onChange }, items));
}

export function search(placeholder) {
  const onInput = (event) => setView({ q: event.target.value });
  const value = view.q ?? "";
  return h("input", { type: "search", "aria-label": "Search", placeholder, value, onInput });
}

export const searchText = () => (view.q ?? "").trim().toLowerCase();

/** Renders the first items of the list `id` with `show`, and a button for more. */
export function paged(id, items, show) {
  const size = pageSizes.get(id) ?? PAGE_SIZE;
  const onClick = () => {
    pageSizes.set(id, size * 4);
    redraw();
  };
  const text = `Show more (${number(items.length - size)} hidden)`;
  return [
    items.length > 0 && show(items.slice(0, size)),
    items.length > size && h("button", { class: "more", onClick }, text),
  ];
}

export function list(id, items, show = (each) => each) {
  const item = (each) => h("li", null, show(each));
  return paged(id, items, (shown) => h("ul", { "aria-label": id }, shown.map(item)));
}

/** `columns` maps each heading to a function of the row, or to false to omit the column. */
export function table(name, rows, columns) {
  const present = Object.entries(columns).filter(([, cell]) => cell);
  const head = present.map(([heading]) => h("th", null, heading));
  const format = (value) => (typeof value === "number" ? number(value) : value || "–");
  const row = (each) =>
    h(
      "tr",
      null,
      present.map(([, cell]) => h("td", null, format(cell(each)))),
    );
  return paged(name, rows, (shown) =>
    h(
      "table",
      { "aria-label": name },
      h("thead", null, h("tr", null, head)),
      h("tbody", null, shown.map(row)),
    ),
  );
}

export function problemText({ source, object, field, message }) {
  return [source, object, field, message].filter(Boolean).join(": ");
}
