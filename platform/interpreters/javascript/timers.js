// Timers. Sleeping only advances a function's clock, so none takes real time.
import { host } from "./native.js";

const timers = new Map();
let lastId = 0;

function start(callback, delay, values, repeats) {
  if (typeof callback !== "function") throw new TypeError("a timer needs a function");
  const period = Math.max(delay | 0, 1);
  timers.set(++lastId, { id: lastId, due: host.now() + period, period, repeats, run: () => callback(...values) });
  return lastId;
}

export const setTimeout = (callback, delay, ...values) => start(callback, delay, values, false);
export const setInterval = (callback, delay, ...values) => start(callback, delay, values, true);
export const clearTimeout = (id) => void timers.delete(id);
export const clearTimers = () => timers.clear();

/** Waits for the earliest timer and runs it. Returns whether there was one. */
export function runNextTimer() {
  let next;
  for (const timer of timers.values()) if (!next || timer.due < next.due) next = timer;
  if (!next) return false;

  const wait = Math.ceil(next.due - host.now());
  if (wait > 0) host.sleep(wait);
  if (next.repeats) next.due += next.period;
  else timers.delete(next.id);
  next.run();
  return true;
}
