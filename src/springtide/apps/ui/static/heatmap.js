// Draws one block per node and one cell per device, on one canvas per group of nodes.
// Pixels are written directly, because 40,000 elements or fillRect calls are too slow.

import { h } from "preact";
import { data, sum } from "ui/data.js";
import { reveal, revealed } from "ui/focus.js";
import { memoize, redraw, setView, view } from "ui/state.js";
import { muted, plural, select, swatch } from "ui/widgets.js";

const GROUPINGS = { superPod: "Super pod", group: "Node group", zone: "Zone", node: "Node" };
// The first scale that holds all cells is used. Lengths are in pixels.
const SCALES = [
  { cellsMax: 96, pitch: 38, size: 34, columns: 8, gap: 20, label: 20 },
  { cellsMax: 640, pitch: 21, size: 19, columns: 8, gap: 12, label: 18 },
  { cellsMax: 3_000, pitch: 13, size: 12, columns: 4, gap: 5, label: 0 },
  { cellsMax: 12_000, pitch: 8, size: 7, columns: 4, gap: 3, label: 0 },
  { cellsMax: Infinity, pitch: 5, size: 5, columns: 4, gap: 2, label: 0 },
];
// Marks differ in shape as well as in color. Each tests whether a pixel belongs to it.
const MARKS = {
  unhealthy: (x, y, size) =>
    Math.min(Math.abs(x - y), Math.abs(x + y + 1 - size)) >= size / 12 ||
    Math.min(x, y, size - 1 - x, size - 1 - y) < size / 5,
  stranded: (x, y) => x >= y,
  offline: (x, y, size) => (x + y) % Math.max(3, Math.round(size / 4)) < Math.max(1, size / 10),
  // A bar, a ring, a cross, two upright bars and a dot.
  stopped: (x, y, size) => offset(x, size) > 0.3 || offset(y, size) > 0.12,
  unused: (x, y, size) => Math.max(offset(x, size), offset(y, size)) > 0.22,
  unrequested: (x, y, size) =>
    Math.min(offset(x, size), offset(y, size)) > 0.1 ||
    Math.max(offset(x, size), offset(y, size)) > 0.33,
  starting: (x, _y, size) => offset(x, size) > 0.1 && offset(x, size) < 0.32,
  unknown: (x, y, size) => Math.hypot(offset(x, size), offset(y, size)) < 0.29,
  // What a filter hides shrinks to a speck, which no state resembles.
  hidden: (x, y, size) => Math.max(offset(x, size), offset(y, size)) < 0.1,
  // A wedge that points down.
  draining: (x, y, size) => y > size * 0.2 && offset(x, size) < 0.45 - (y / size) * 0.5,
  // The lower half, and the upper left corner.
  partly: (_x, y, size) => y >= size / 2,
  flagged: (x, y, size) => x + y < size * 0.7,
};
/** Returns the distance of a pixel from the middle of its cell, from 0 to 0.5. */
const offset = (position, size) => Math.abs((position + 0.5) / size - 0.5);
const LABEL_WIDTH_MIN = 168;
const collator = new Intl.Collator("en", { numeric: true });
const painters = new WeakMap();
const cellCount = (node) => node.devices.length || 1;

function grouping() {
  if (Object.hasOwn(GROUPINGS, view.by)) return view.by;
  return data.nodes.some((node) => node.superPod) ? "superPod" : "group";
}

export const groupingSelect = () =>
  select("Arrange by", "by", Object.entries(GROUPINGS), grouping());

/** `entries` maps color names to their meaning. */
export function legend(entries) {
  const items = Object.entries(entries).map(([color, text]) =>
    h("span", null, swatch(color), text),
  );
  return h("div", { class: "legend" }, items);
}

/**
 * `color(node, device)` names a CSS variable, and `mark(node, device)` one of MARKS. A node without
 * devices has one cell. `first` is selected until the user selects another.
 * Pass the same `scene` again to skip repainting.
 */
export function heatmap(scene, hasSide = true) {
  const groups = arrange(scene.nodes, grouping(), availableWidth(hasSide));
  const maps = groups.map((group) => groupMap(group, scene));
  return h("div", { class: "heatmap" }, maps.length ? maps : muted("Nothing matches the filters."));
}

/** Matches `.split` in style.css. Measuring the element would force an extra layout. */
function availableWidth(hasSide) {
  if (innerWidth < 600) return innerWidth - 50;
  return Math.min(innerWidth, 1680) - (hasSide && innerWidth > 900 ? 420 : 94);
}

const arrange = memoize((nodes, by, width) => {
  const cells = sum(nodes, cellCount);
  const scale = SCALES.find((each) => Math.max(cells, nodes.length * 4) <= each.cellsMax);
  const fallback = by === "node" ? "All nodes" : `(no ${GROUPINGS[by].toLowerCase()})`;
  return [...Map.groupBy(nodes, (node) => node[by] || fallback)]
    .sort(([a], [b]) => collator.compare(a, b))
    .map(([name, members]) => new Grid(name, members, scale, width));
});

/** The geometry of one group. */
class Grid {
  constructor(name, nodes, scale, widthMax) {
    const cells = Math.max(...nodes.map(cellCount));
    Object.assign(this, { name, nodes, scale });
    const fitsRow = scale.columns * scale.pitch + scale.gap <= widthMax;
    this.columns = Math.min(cells, fitsRow ? scale.columns : scale.columns / 2);
    this.blockWidth =
      Math.max(this.columns * scale.pitch, scale.label && LABEL_WIDTH_MIN) + scale.gap;
    this.blockHeight = Math.ceil(cells / this.columns) * scale.pitch + scale.gap + scale.label;
    this.perRow = Math.max(1, Math.min(nodes.length, Math.floor(widthMax / this.blockWidth)));
    this.width = this.perRow * this.blockWidth;
    this.height = Math.ceil(nodes.length / this.perRow) * this.blockHeight;
  }

  left(block, cell) {
    return (block % this.perRow) * this.blockWidth + (cell % this.columns) * this.scale.pitch;
  }

  top(block, cell) {
    const row = Math.floor(cell / this.columns);
    return (
      Math.floor(block / this.perRow) * this.blockHeight + this.scale.label + row * this.scale.pitch
    );
  }

  /** Returns the node and cell nearest to a mouse event, if it is on a block. */
  at({ offsetX: x, offsetY: y }) {
    const block = Math.floor(y / this.blockHeight) * this.perRow + Math.floor(x / this.blockWidth);
    const column = Math.floor((x - this.left(block, 0)) / this.scale.pitch);
    const row = Math.floor((y - this.top(block, 0)) / this.scale.pitch);
    return this.selection(
      block,
      Math.max(row, 0) * this.columns + Math.min(column, this.columns - 1),
    );
  }

  /** Returns the node and cell that an arrow key moves to. */
  step(block, cell, key) {
    if (block < 0) return this.selection(0, 0);
    if (key === "ArrowUp") return this.selection(block - this.perRow, cell);
    if (key === "ArrowDown") return this.selection(block + this.perRow, cell);
    const next = cell + (key === "ArrowLeft" ? -1 : 1);
    if (next < 0) return this.selection(block - 1, Infinity);
    if (next >= cellCount(this.nodes[block])) return this.selection(block + 1, 0);
    return this.selection(block, next);
  }

  selection(block, cell) {
    const node = this.nodes[block];
    return node && { node: node.name, device: Math.min(cell, cellCount(node) - 1) };
  }
}

/** Returns the name of the selected node, and the index of its device. */
export function selection({ first }) {
  if (first && !view.node) return first;
  return { node: view.node, device: Number(view.device) || 0 };
}

/** Wraps what is said of the selected cell. It stays in sight while its map does. */
export function cellAnswer(content) {
  const backToMap = () =>
    document.querySelector(".grid:has(.cursor) canvas")?.focus({ preventScroll: true });
  const close = () => {
    backToMap();
    setView({ node: "", device: "" });
  };
  const button = view.node && h("button", { class: "more close", onClick: close }, "Close");
  return revealed(view.node && `${view.node} ${view.device}`, [content, button], {
    class: view.node ? "answer sheet" : "answer",
    tabindex: view.node ? 0 : -1,
    "aria-live": "polite",
    onKeyDown: (event) => event.key === "Escape" && backToMap(),
  });
}

/** Selects a cell, and keeps it in sight beside its answer. */
function choose(cell, { keepsFocus = false } = {}) {
  if (!cell) return;
  setView(cell);
  redraw();
  if (!keepsFocus) reveal(document.querySelector(".sheet"));
  document.querySelector(".cursor")?.scrollIntoView({ block: "nearest" });
}

function groupMap(grid, scene) {
  const { name, nodes, scale } = grid;
  const selected = () => {
    const { node, device } = selection(scene);
    return [nodes.findIndex((each) => each.name === node), device];
  };
  const canvas = h("canvas", {
    width: grid.width,
    height: grid.height,
    tabindex: 0,
    role: "application",
    "aria-label": `Devices of ${name}. The arrow keys select one, and Enter goes to its details.`,
    onClick: (event) => choose(grid.at(event)),
    onMouseMove: (event) => event.target.setAttribute("title", grid.at(event)?.node ?? ""),
    onKeyDown: (event) => {
      if (event.key === "Enter") choose(grid.selection(...selected()));
      if (!event.key.startsWith("Arrow") || event.altKey || event.metaKey) return;
      event.preventDefault();
      choose(grid.step(...selected(), event.key), { keepsFocus: true });
    },
    ref: (element) => {
      if (!element) return;
      if (!painters.has(element)) painters.set(element, memoize(paint));
      painters.get(element)(element, grid, scene, palette(document.documentElement.dataset.theme));
    },
  });
  const box = (block, cell, width) =>
    `left:${grid.left(block, cell)}px;top:${grid.top(block, cell)}px;width:${width}px`;
  const label = (node, block) =>
    h(
      "span",
      { class: "label", style: box(block, 0, grid.blockWidth - scale.gap) },
      scene.label?.(node) ?? node.name,
    );
  const [block, cell] = selected();
  return h(
    "div",
    { key: name },
    h("h3", null, name, " ", h("small", null, plural(nodes.length, "node"))),
    h(
      "div",
      { class: "grid" },
      canvas,
      block >= 0 && h("span", { class: "cursor", style: box(block, cell, scale.size) }),
      scale.label > 0 && nodes.map(label),
    ),
  );
}

/** Returns a function from the name of a `#rrggbb` CSS variable to its pixel value. */
const palette = memoize((_theme) => {
  const style = getComputedStyle(document.documentElement);
  const pixels = new Map();
  return (name) => {
    if (!pixels.has(name)) {
      const rgb = Number.parseInt(style.getPropertyValue(`--${name}`).slice(1), 16);
      pixels.set(name, new Int32Array(Uint8Array.of(rgb >> 16, rgb >> 8, rgb, 255).buffer)[0]);
    }
    return pixels.get(name);
  };
});

function paint(canvas, grid, scene, pixelOf) {
  const {
    width,
    height,
    scale: { size },
  } = grid;
  const image = new ImageData(width, height);
  const pixels = new Int32Array(image.data.buffer);
  grid.nodes.forEach((node, block) => {
    for (let cell = 0; cell < cellCount(node); cell++) {
      const fill = pixelOf(scene.color(node, node.devices[cell]));
      const mark = scene.mark?.(node, node.devices[cell]);
      const isMarked = mark ? MARKS[mark] : null;
      const ink = mark ? pixelOf(mark) : fill;
      const origin = grid.top(block, cell) * width + grid.left(block, cell);
      for (let y = 0; y < size; y++) {
        for (let x = 0; x < size; x++) {
          pixels[origin + y * width + x] = isMarked?.(x, y, size) ? ink : fill;
        }
      }
    }
  });
  canvas.getContext("2d").putImageData(image, 0, 0);
}
