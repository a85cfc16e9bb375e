/** Implements the Clock, Timers and Random interfaces for a browser page or worker. */

import type { Clock, PageState, Random, Timers } from './ports.ts';
import { unfaked } from './time/unfaked.ts';

/** The largest delay that browsers support. A timer with a longer delay fires immediately. */
const DELAY_MS_MAX = 2 ** 31 - 1;

const wallMs = unfaked('Date', Date).now;
const monotonicMs = performance.now.bind(performance);
const set = unfaked('setTimeout', setTimeout);
const clear = unfaked('clearTimeout', clearTimeout);

export const browserClock: Clock = { wallMs: () => wallMs(), monotonicMs: () => monotonicMs() };

export const browserRandom: Random = {
  float: () => Math.random(),
  bytes: (length) => crypto.getRandomValues(new Uint8Array(length)),
};

/** The DOM's MessageChannel type. Node.js declares a different type under that name. */
interface Channel {
  readonly port1: { onmessage: (() => void) | null };
  readonly port2: { postMessage(message: null): void };
}

/** Callbacks queued by `soon`. Each message on the channel runs one of them. */
const callbacks: (() => void)[] = [];
let channel: Channel | undefined;

function openChannel(): Channel {
  const opened = new MessageChannel() as unknown as Channel;
  opened.port1.onmessage = () => callbacks.shift()?.();
  return opened;
}

export const browserTimers: Timers = {
  set: (delayMs, fn) => ({ timer: set(fn, Math.min(delayMs, DELAY_MS_MAX)) }),
  clear: ({ timer }) => clear(timer as ReturnType<typeof setTimeout>),
  // Avoids setTimeout, which browsers delay by 4 ms when nested and by a second in hidden pages.
  soon: (fn) => {
    callbacks.push(fn);
    channel ??= openChannel();
    channel.port2.postMessage(null);
  },
};

/** Calls `listener` whenever the browser regains a network, until the returned function is called. */
export function onOnline(listener: () => void): () => void {
  const scope = globalThis as Partial<EventTarget>;
  scope.addEventListener?.('online', listener);
  return () => scope.removeEventListener?.('online', listener);
}

/** Calls `listener` when the page is hidden, left or shown, until the returned function is called. A worker has no page. */
export function onPageState(listener: (state: PageState) => void): () => void {
  const scope = globalThis as unknown as EventTarget & { document?: EventTarget & { hidden: boolean } };
  const { document } = scope;
  if (!document?.addEventListener || !scope.addEventListener) return () => {};
  const leave = () => listener('left');
  const show = () => listener('returned');
  const events: [EventTarget, string, () => void][] = [
    [scope, 'pagehide', leave],
    [document, 'freeze', leave],
    [scope, 'pageshow', show],
    [document, 'resume', show],
    [scope, 'beforeunload', listenLast],
    [document, 'visibilitychange', onVisibility],
  ];
  function onVisibility(): void {
    listenLast();
    listener(document?.hidden ? 'hidden' : 'returned');
  }
  /** The application's own listeners must run first, so that they can still commit and send. */
  function listenLast(): void {
    stop();
    for (const [target, name, handle] of events) target.addEventListener(name, handle);
  }
  function stop(): void {
    for (const [target, name, handle] of events) target.removeEventListener(name, handle);
  }
  listenLast();
  return stop;
}
