/** Clock, Timers and Random of a browser's page or worker. */

import type { Clock, Random, Timers } from './ports.ts';
import { genuine } from './time/genuine.ts';

/** Browsers fire a timer with a longer delay at once. */
const DELAY_MS_MAX = 2 ** 31 - 1;

const wallMs = genuine('Date', Date).now;
const monotonicMs = performance.now.bind(performance);
const set = genuine('setTimeout', setTimeout);
const clear = genuine('clearTimeout', clearTimeout);

export const browserClock: Clock = { wallMs: () => wallMs(), monotonicMs: () => monotonicMs() };

export const browserRandom: Random = {
  float: () => Math.random(),
  bytes: (length) => crypto.getRandomValues(new Uint8Array(length)),
};

/** The DOM's MessageChannel, of which Node.js declares another kind. */
interface Channel {
  readonly port1: { onmessage: (() => void) | null };
  readonly port2: { postMessage(message: null): void };
}

/** The functions that wait for their turn. The channel carries one message for each. */
const turns: (() => void)[] = [];
let channel: Channel | undefined;

function openChannel(): Channel {
  const opened = new MessageChannel() as unknown as Channel;
  opened.port1.onmessage = () => turns.shift()?.();
  return opened;
}

export const browserTimers: Timers = {
  set: (delayMs, fn) => ({ timer: set(fn, Math.min(delayMs, DELAY_MS_MAX)) }),
  clear: ({ timer }) => clear(timer as ReturnType<typeof setTimeout>),
  // This uses no timer, since browsers delay nested timers by 4 ms, and those of hidden pages by a second.
  soon: (fn) => {
    turns.push(fn);
    channel ??= openChannel();
    channel.port2.postMessage(null);
  },
};
