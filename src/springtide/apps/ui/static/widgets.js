// Formatting and small components that the views share.

import { h } from "preact";
import { data } from "ui/data.js";
import { href, redraw, setView, view } from "ui/state.js";

export const DAY_S = 86_400;
const PAGE_SIZE = 8;
const pageSizes = new Map();
const collator = new Intl.Collator("en", { numeric: true });

export const number = new Intl.NumberFormat("en", { maximumFractionDigits: 1 }).format;
export const deviceCount = new Intl.NumberFormat("en", { maximumFractionDigits: 2 }).format;
export const percent = new Intl.NumberFormat("en", { style: "percent", roundingMode: "floor" })
  .format;
export const gib = (mib) => `${number(mib < 102_400 ? mib / 1024 : Math.round(mib / 1024))} GiB`;
export const hourly = (price) => `${money(price)} per hour`;
export const badge = (text, tone) => h("span", { class: `badge ${tone}` }, text);
export const plural = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;
export const muted = (text) => h("p", { class: "muted" }, text);
export const swatch = (color) =>
  h("i", { class: `swatch ${color}`, style: `--fill:var(--${color})` });

/** A price that the user has set has no currency. */
export function money(amount, digits = 2) {
  const currency = data.currency ? { style: "currency", currency: data.currency } : {};
  const precision = { minimumFractionDigits: digits, maximumFractionDigits: digits };
  return amount.toLocaleString("en", { ...currency, ...precision });
}

/** An amount that `isPartial` leaves out devices without a price. */
export const atLeast = (amount, isPartial, digits) =>
  `${isPartial ? "at least " : ""}${money(amount, digits)}`;

/** All times are in UTC, as are those in the reports' sentences and in kubectl's output. */
export function time(unixS, { withSeconds = false, withDay = !isToday(unixS) } = {}) {
  const text = new Date(unixS * 1000).toISOString();
  return `${withDay ? `${text.slice(0, 10)} ` : ""}${text.slice(11, withSeconds ? 19 : 16)} UTC`;
}

const isToday = (unixS) => Math.floor(unixS / DAY_S) === Math.floor(Date.now() / 1000 / DAY_S);

/** Shows `Kind/namespace/name` as the name, with the kind in small type. */
export function jobName(label, wrap = (text) => text) {
  const [kind, ...rest] = label.split("/");
  return [wrap(rest.join("/")), " ", h("small", null, kind)];
}

/** Returns text with the parts between backticks as code. */
export const withCode = (text) =>
  text.split("`").map((part, index) => (index % 2 ? h("code", null, part) : part));

export function abbreviate(names, shown = 2) {
  const rest = names.length - shown;
  return names.slice(0, shown).join(", ") + (rest > 0 ? ` and ${number(rest)} more` : "");
}

export function link(changes, text, isCurrent = false, title = undefined) {
  return h("a", { href: href(changes), "aria-current": isCurrent, title }, text);
}

/** Links to another view, without the filters and selections of this one. */
export function viewLink(changes, text, isCurrent, title) {
  const kept = ["view", "theme", "by", "color"];
  const reset = Object.keys(view).flatMap((key) => (kept.includes(key) ? [] : [[key, ""]]));
  return link({ ...Object.fromEntries(reset), ...changes }, text, isCurrent, title);
}

export const nodeLink = (name) => viewLink({ view: "devices", q: name, node: name }, name);

export function panel(title, ...content) {
  return h("section", { class: "panel", "aria-label": title }, h("h2", null, title), content);
}

export const details = (title, content) => h("details", null, h("summary", null, title), content);

export function emptyView(title, text, command) {
  const code = command && h("code", null, command);
  return h("div", { class: "empty" }, h("h2", null, title), muted(text), code);
}

/** Shows figures by label, omitting absent ones. */
export function figures(values) {
  const items = Object.entries(values)
    .filter(([, value]) => value)
    .map(([label, value]) => h("div", null, h("dt", null, label), h("dd", null, value)));
  return h("dl", { class: "figures" }, items);
}

/** A stacked bar, which repeats figures that stand beside it. `parts` maps colors to amounts. */
export function bar(parts, total) {
  const part = ([color, amount]) =>
    amount > 0 && h("i", { style: `--fill:var(--${color});width:${(100 * amount) / total}%` });
  return h("span", { class: "bar" }, Object.entries(parts).map(part));
}

/** A row of exclusive choices, each with the arguments of `link`. */
export function segments(label, choices) {
  const links = choices.map((choice) => link(...choice));
  return h("div", { class: "segments", role: "group", "aria-label": label }, links);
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

/** `Kind/namespace/name` is also found as the commands print it: `kind/name`, `Kind namespace/name`. */
export function isFound(label, text) {
  if (!text) return true;
  const name = label.toLowerCase();
  if (name.includes(text)) return true;
  const path = text.replace(" ", "/");
  return path.includes("/") && (name.includes(path) || name.replace(/\/.*\//, "/").includes(path));
}

/** Renders the first items of the list `id` with `show`, and a button for more. */
export function paged(id, items, show, firstSize = PAGE_SIZE) {
  const limit = pageSizes.get(id) ?? firstSize;
  const size = items.length <= limit + 2 ? items.length : limit;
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

export function list(id, items, show = (each) => each, size = PAGE_SIZE) {
  const item = (each) => h("li", null, show(each));
  return paged(id, items, (shown) => h("ul", { "aria-label": id }, shown.map(item)), size);
}

/**
 * `columns` maps each heading to `{ value, show }`, which are functions of the row, or to just a
 * `value`. A column that is false or has no values is omitted. The view state holds the sort order.
 */
export function table(name, rows, columns, { size, isSortable, isSelected } = {}) {
  const present = Object.entries(columns)
    .filter(([, column]) => column)
    .map(([title, column]) => ({ title, ...(column.call ? { value: column } : column) }))
    .map((each) => ({ ...each, sample: each.value && firstValue(rows, each.value) }))
    .filter((each) => each.sample !== null);
  const align = (column) => (typeof column.sample === "number" ? "number" : undefined);
  const sortedBy = present.find(
    (each) => isSortable && each.title === view.sort?.replace(/^-/, ""),
  );
  const sign = view.sort?.startsWith("-") ? -1 : 1;
  const heading = (column) => {
    const order = column === sortedBy ? (sign < 0 ? "descending" : "ascending") : undefined;
    const descendsNext = order ? sign > 0 : align(column);
    const onClick = () => setView({ sort: `${descendsNext ? "-" : ""}${column.title}` });
    const text = isSortable && column.value ? h("button", { onClick }, column.title) : column.title;
    return h("th", { class: align(column), "aria-sort": order }, text);
  };
  const cell = (row, column) => {
    const value = column.value?.(row);
    const text = () => column.show?.(row) ?? (typeof value === "number" ? number(value) : value);
    const isBlank = Boolean(column.value) && isAbsent(value);
    // On a phone, a cell shows its own label, and a blank one is left out.
    const props = { class: isBlank ? `blank ${align(column) ?? ""}` : align(column) };
    return h("td", { ...props, "data-label": column.title }, isBlank ? "–" : text());
  };
  const line = (row) =>
    h(
      "tr",
      { class: isSelected?.(row) ? "selected" : undefined },
      present.map((column) => cell(row, column)),
    );
  const draw = (shown) =>
    h(
      "table",
      { "aria-label": name },
      h("thead", null, h("tr", null, present.map(heading))),
      h("tbody", null, shown.map(line)),
    );
  return paged(name, sortedBy?.value ? sorted(rows, sortedBy.value, sign) : rows, draw, size);
}

const isAbsent = (value) => value !== 0 && !value;

function firstValue(rows, value) {
  const row = rows.find((each) => !isAbsent(value(each)));
  return row ? value(row) : null;
}

/** Absent values come last in both directions. */
function sorted(rows, value, sign) {
  const compare = (a, b) => (typeof a === "number" ? a - b : collator.compare(a, b));
  return rows.toSorted((first, second) => {
    const [a, b] = [value(first), value(second)];
    return isAbsent(a) || isAbsent(b) ? isAbsent(a) - isAbsent(b) : sign * compare(a, b);
  });
}
