import { nextTick as tick } from 'node:process';
import timers from 'node:timers';
import type { Timers } from '../ports.ts';
import { unfaked } from './unfaked.ts';

// The real Node.js timer functions, even if a test installs fake timers.
export const setTimeout = unfaked('setTimeout', timers.setTimeout);
const clearTimeout = unfaked('clearTimeout', timers.clearTimeout);
export const setImmediate = unfaked('setImmediate', timers.setImmediate);
export const nextTick = unfaked('nextTick', tick);

/** The largest delay that Node.js supports. A timer with a longer delay fires immediately. */
const DELAY_MS_MAX = 2 ** 31 - 1;

export const nodeTimers: Timers = {
  // Node.js warns of a negative delay.
  set: (delayMs, fn) => ({ timer: setTimeout(fn, Math.max(0, Math.min(delayMs, DELAY_MS_MAX))) }),
  clear: ({ timer }) => clearTimeout(timer as NodeJS.Timeout),
  soon: (fn) => {
    setImmediate(fn);
  },
};
