import type { Timers } from '../ports.ts';
import { clearTimeout, setImmediate, setTimeout } from './real-timers.ts';

/** The largest delay that Node.js supports. A timer with a longer delay fires immediately. */
const DELAY_MS_MAX = 2 ** 31 - 1;

export const nodeTimers: Timers = {
  set: (delayMs, fn) => ({ timer: setTimeout(fn, Math.min(delayMs, DELAY_MS_MAX)) }),
  clear: ({ timer }) => clearTimeout(timer as NodeJS.Timeout),
  soon: (fn) => {
    setImmediate(fn);
  },
};
