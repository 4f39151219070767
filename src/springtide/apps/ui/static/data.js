// The reports: embedded in an exported file, or streamed by the server.

import { redraw } from "ui/state.js";

const SILENCE_MS_MAX = 30_000;
const RETRY_MS = 2_000;
const embedded = JSON.parse(document.getElementById("data").textContent);

export const isExported = embedded !== null;
export const data = { isDisconnected: false };
export const sum = (items, amount) => items.reduce((total, each) => total + amount(each), 0);

export function load() {
  if (isExported) receive(embedded);
  else connect();
}

/** Returns `{ plan }` for the cluster with additional pods, or `{ error }`. */
export async function fetchWhatIf(size, count) {
  try {
    const query = new URLSearchParams({ size, count });
    const response = await fetch(`what-if${location.search}&${query}`);
    return response.ok ? { plan: await response.json() } : { error: await response.text() };
  } catch {
    return { error: "The server is unreachable. Check that springtide ui is running." };
  }
}

function connect() {
  const events = new EventSource(`events${location.search}`);
  let watchdog = setTimeout(reconnect, SILENCE_MS_MAX);
  function reconnect() {
    clearTimeout(watchdog);
    events.close();
    data.isDisconnected = true;
    redraw();
    setTimeout(connect, RETRY_MS);
  }
  events.onerror = reconnect;
  events.onmessage = (event) => {
    clearTimeout(watchdog);
    watchdog = setTimeout(reconnect, SILENCE_MS_MAX);
    if (event.data !== "{}") receive(JSON.parse(event.data));
  };
}

function receive(update) {
  for (const node of update.nodes ?? []) node.devices = node.devices.map(unpackDevice);
  Object.assign(data, update, { isDisconnected: false });
  redraw();
}

/** The arrays are DeviceCell and PodShare in devices.py. */
function unpackDevice([id, type, memory, cores, slots, isUnhealthy, stranded, packed]) {
  const shares = packed.map(([pod, memory, cores, slots]) => ({ pod, memory, cores, slots }));
  const used = {
    memory: sum(shares, (each) => each.memory),
    cores: sum(shares, (each) => each.cores),
    slots: sum(shares, (each) => each.slots),
  };
  const text = [id, type, ...shares.map((each) => each.pod)].join(" ").toLowerCase();
  return { id, type, total: { memory, cores, slots }, used, isUnhealthy, stranded, shares, text };
}
