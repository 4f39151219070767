// The view state, which is mirrored in the URL fragment.

export let view = readFragment();

function readFragment() {
  return Object.fromEntries(new URLSearchParams(location.hash.slice(1)));
}

/** Returns the fragment of the current view with some changes. Empty values are dropped. */
export function href(changes) {
  const entries = Object.entries({ ...view, ...changes }).filter(([, value]) => value !== "");
  return `#${new URLSearchParams(entries)}`;
}

/** Changes the view without adding a history entry. */
export function setView(changes) {
  location.replace(href(changes));
  view = readFragment();
}

export function redraw() {
  dispatchEvent(new Event("redraw"));
}

addEventListener("hashchange", () => {
  const before = view.view;
  view = readFragment();
  if (view.view !== before) scrollTo(0, 0);
  redraw();
});

/** Caches the last result of a function, comparing its arguments by identity. */
export function memoize(compute) {
  let last;
  return (...args) => {
    if (!last || args.some((each, index) => each !== last.args[index])) {
      last = { args, result: compute(...args) };
    }
    return last.result;
  };
}
