// Brings the answer to a selection into sight, and gives it the keyboard's focus.

import { h } from "preact";

const selections = new WeakMap();

export function reveal(element) {
  element?.focus({ preventScroll: true });
  element?.scrollIntoView({ block: "nearest" });
}

/** Wraps the answer to a `selection`, which is empty unless the user or a link has made one. */
export function revealed(selection, content, props = {}) {
  const ref = (element) => {
    if (!element || selections.get(element) === selection) return;
    selections.set(element, selection);
    // The arrow keys select one cell after another, so a map decides when it gives up the focus.
    if (selection && !document.activeElement.matches("canvas")) reveal(element);
  };
  return h("div", { class: "answer", tabindex: -1, ref, ...props }, content);
}

/** Runs `draw`. Reports that arrive later must not push the answer that is being read out of sight. */
export function keepingAnswerInSight(draw) {
  const answer = document.activeElement;
  const before = answer?.matches(".answer") && answer.getBoundingClientRect();
  draw();
  if (!before || answer !== document.activeElement) return;
  const wasInSight =
    before.top >= 0 && (before.bottom <= innerHeight || before.top < innerHeight / 4);
  const { top, bottom } = answer.getBoundingClientRect();
  if (wasInSight && (top !== before.top || bottom !== before.bottom)) reveal(answer);
}
