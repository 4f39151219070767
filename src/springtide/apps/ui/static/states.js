// The states of a device and the kinds of items in `springtide usage`, as every view shows them.

/** `color` is a CSS variable. That of a state which `isMarked` is also a mark in heatmap.js. */
export const STATES = {
  Running: { label: "Running", color: "allocated", meaning: "A running pod has it." },
  Unrequested: {
    label: "Unrequested",
    color: "unrequested",
    isMarked: true,
    meaning: "It works, but no pod requests it.",
  },
  Starting: {
    label: "Starting",
    color: "starting",
    isMarked: true,
    meaning: "Its node is new, and does not offer it yet.",
  },
  Unknown: {
    label: "Unknown",
    color: "unknown",
    isMarked: true,
    meaning: "No known pod has it, but it may be in use.",
  },
  Unused: {
    label: "Unused",
    color: "unused",
    isMarked: true,
    meaning: "A running pod has it, but no sample shows work.",
  },
  NotRunning: {
    label: "Not running",
    color: "stopped",
    isMarked: true,
    meaning: "It is allocated, but nothing runs on it.",
  },
  Idle: { label: "Idle", color: "free", meaning: "No pod has it." },
  Unavailable: {
    label: "Unavailable",
    color: "offline",
    isMarked: true,
    meaning: "No pod can use it.",
  },
};

/** The arguments of `badge` for each kind of item. */
export const KINDS = {
  NotRunning: ["Not running", "warning"],
  Idle: ["Idle", "info"],
  Unavailable: ["Unavailable", "error"],
  Unused: ["Unused", "warning"],
  LowUse: ["Low use", "neutral"],
  TooEarly: ["Too early", "neutral"],
  Unrequested: ["Unrequested", "neutral"],
  Disputed: ["Disputed", "neutral"],
};

/** A shared device also counts as not running for the part that a stopped pod holds. */
export const countsAs = (device, state) =>
  device.state === state || device.shares.some((share) => share.waste === state);

/** Returns whether a device on one of an item's nodes is one that the item is about. */
export function belongsTo(device, { kind, owner }) {
  if (!/^Node(Group)?\//.test(owner)) {
    const isWaste = kind === "NotRunning" || kind === "Unused";
    return device.shares.some((each) => each.owner === owner && (!isWaste || each.waste === kind));
  }
  if (kind === "Disputed") return device.isDisputed === true;
  if (kind === "Unrequested") return device.state === kind || device.state === "Unknown";
  // An unused device is its node's only if it is not known to be a pod's.
  return device.state === kind && !device.shares.some((share) => share.waste === kind);
}
