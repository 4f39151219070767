// The reports: embedded in an exported file, or streamed by the server.

import { memoize, redraw } from "ui/state.js";

const SILENCE_MS_MAX = 30_000;
const RETRY_MS = 2_000;
const embedded = JSON.parse(document.getElementById("data").textContent);
let stream;

export const isExported = embedded !== null;
export const data = { isDisconnected: false, isSwitching: false, ...embedded };
export const sum = (items, amount) => items.reduce((total, each) => total + amount(each), 0);

/** Receives these sections from now on. The server simulates only what a visible page needs. */
export function subscribe(names) {
  const sections = document.hidden ? "" : names.join(",");
  if (isExported || sections === stream?.sections) return;
  stream?.close();
  stream = sections ? connect(sections) : undefined;
  data.isSwitching = true;
}

/** Returns the server's report, or `{ error }`. */
async function fetchReport(path, query, body) {
  const url = `${path}${location.search}&${new URLSearchParams(query)}`;
  try {
    const response = await fetch(url, body ? { method: "POST", body } : {});
    if (!response.ok) return { error: await response.text() };
    return await response.json();
  } catch {
    return { error: "The server is unreachable. Check that springtide ui is running." };
  }
}

export const fetchWhatIf = (path, { manifest, ...pods }) => fetchReport(path, pods, manifest);
/** A job that is not found has a report with only the reason, as `missing`. */
export const fetchJob = (name) => fetchReport("job", { name });

function connect(sections) {
  const events = new EventSource(`events${location.search}&sections=${sections}`);
  let timer = setTimeout(reconnect, SILENCE_MS_MAX);
  function close() {
    clearTimeout(timer);
    events.close();
  }
  function reconnect() {
    close();
    timer = setTimeout(() => {
      stream = connect(sections);
    }, RETRY_MS);
    data.isDisconnected = true;
    redraw();
  }
  events.onerror = reconnect;
  events.onmessage = (event) => {
    clearTimeout(timer);
    timer = setTimeout(reconnect, SILENCE_MS_MAX);
    if (event.data === "{}") return;
    Object.assign(data, JSON.parse(event.data), { isDisconnected: false, isSwitching: false });
    redraw();
  };
  return { sections, close };
}

const unpack = memoize((packed) =>
  packed.map((node) => ({
    ...node,
    devices: node.devices.map((cell, index) => unpackDevice(cell, node.findings?.[index])),
  })),
);

/** Returns the nodes with their devices, which are unpacked only for the views that draw them. */
export const allNodes = () => unpack(data.nodes);

/** The arrays are DeviceCell in usage/devices.py, and DeviceFinding in ui/device_states.py. */
function unpackDevice(cell, finding) {
  const [id, type, memory, cores, slots, isUnhealthy, stranded, packed, allocation] = cell;
  const shares = packed.map(([pod, memory, cores, slots]) => ({ pod, memory, cores, slots }));
  const used = {
    memory: sum(shares, (each) => each.memory),
    cores: sum(shares, (each) => each.cores),
    slots: sum(shares, (each) => each.slots),
  };
  const text = [id, type, ...shares.map((each) => each.pod)].join(" ").toLowerCase();
  const total = { memory, cores, slots };
  const state = allocation === "Allocated" ? "Running" : allocation;
  const device = { id, type, total, used, isUnhealthy, stranded, shares, allocation, state, text };
  return finding ? withFinding(device, finding) : device;
}

function withFinding(device, [state, isDisputed, holders, measured]) {
  const shares = holders.map(([owner, waste, problem, remedy], index) => {
    return { ...device.shares[index], owner, waste, problem, remedy };
  });
  const [work, peak, memoryUsed, memory, isCertain] = measured ?? [];
  const use = measured && { work, peak, memoryUsed, memory, isCertain };
  return { ...device, state, isDisputed, shares, use };
}
