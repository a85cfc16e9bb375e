import { EventEmitter } from 'node:events';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { WebSocket } from 'ws';
import type { ConnectionUse, Timers } from '../../../src/core/platform/ports.ts';
import { WsConnection } from '../../../src/core/transport/websocket/ws-connection.ts';
import {
  CALLER_SILENCE_MS_MAX,
  Heartbeat,
  type MonitoredConnection,
} from '../../../src/core/transport/websocket/ws-heartbeat.ts';

/** Uses the global timers, since Vitest cannot fake `nodeTimers`. */
const timers: Timers = {
  set: (delayMs, fn) => ({ timer: setTimeout(fn, delayMs) }),
  clear: ({ timer }) => clearTimeout(timer as NodeJS.Timeout),
  soon: (fn) => void setImmediate(fn),
};

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function watched() {
  const state = { received: 0, drained: 0, buffered: 0, messages: 0, reading: true, pings: 0, ended: '' };
  const connection: MonitoredConnection = {
    ping: () => {
      state.pings += 1;
      // Simulate the peer's pong.
      if (state.ended === '' && responding.has(connection)) state.received += 6;
    },
    requestKeepalives: () => {},
    sendKeepalive: () => {},
    use: 'active',
    messagesSent: 0,
    receiveProgress: () => state.received,
    drainedBytes: () => state.drained,
    get bufferedBytes() {
      return state.buffered;
    },
    get messages() {
      return state.messages;
    },
    get reading() {
      return state.reading;
    },
    timedOut: (message) => {
      state.ended ||= message;
    },
  };
  return { state, connection };
}

const responding = new Set<MonitoredConnection>();

test('a connection times out after three silent intervals, unless it receives anything', () => {
  const heartbeat = new Heartbeat(timers);
  const [silent, alive, draining, paused] = [watched(), watched(), watched(), watched()];
  paused.state.reading = false;
  for (const { connection } of [silent, alive, draining, paused]) heartbeat.add(connection);
  for (let beat = 1; beat <= 3; beat += 1) {
    alive.state.received += 1;
    draining.state.drained += 1;
    vi.advanceTimersByTime(2000);
    expect(silent.state.ended).toBe(beat === 3 ? 'nothing received from the peer for 6000 ms' : '');
  }
  expect(silent.state.pings).toBe(2);
  expect([alive, draining, paused].map(({ state }) => state.ended)).toEqual(['', '', '']);
  paused.state.reading = true;
  vi.advanceTimersByTime(4000);
  expect(paused.state.ended).toBe('');
});

test('a peer that stops reading is disconnected, but a slow reader is not', () => {
  const heartbeat = new Heartbeat(timers);
  const [stuck, pausing, slow] = [watched(), watched(), watched()];
  // Reading from this connection is paused because its queue is full. It must still time out.
  pausing.state.reading = false;
  for (const { connection, state } of [stuck, pausing, slow]) {
    responding.add(connection);
    state.buffered = 1000;
    heartbeat.add(connection);
  }
  for (let beat = 1; beat <= 20; beat += 1) {
    slow.state.drained += beat % 10 === 0 ? 1 : 0;
    vi.advanceTimersByTime(2000);
    const ended = beat >= 15 ? 'the peer read none of 1000 bytes for 30000 ms' : '';
    expect([stuck, pausing].map(({ state }) => state.ended)).toEqual([ended, ended]);
  }
  expect(slow.state.ended).toBe('');
});

test('an idle connection is closed even if it responds to pings', () => {
  const heartbeat = new Heartbeat(timers, 60_000);
  const [idle, polling] = [watched(), watched()];
  for (const { connection } of [idle, polling]) {
    responding.add(connection);
    heartbeat.add(connection);
  }
  for (let beat = 1; beat <= 30; beat += 1) {
    if (beat % 15 === 0) polling.state.messages += 1;
    vi.advanceTimersByTime(2000);
    expect(idle.state.ended).toBe(beat === 30 ? 'no message sent or received for 60000 ms' : '');
  }
  expect(polling.state.ended).toBe('');
});

test('the timer stops with the last connection', () => {
  const heartbeat = new Heartbeat(timers);
  const { connection } = watched();
  heartbeat.add(connection);
  expect(vi.getTimerCount()).toBe(1);
  heartbeat.remove(connection);
  expect(vi.getTimerCount()).toBe(0);
});

test('pings, pongs and messages show liveness without socket byte counters, as in Bun', () => {
  const ws = new EventEmitter();
  const connection = new WsConnection(ws as WebSocket, 'ws://peer', new Heartbeat(timers));
  connection.opened(undefined);
  for (const [sign, ...values] of [['ping'], ['pong'], ['message', [], true]] as const) {
    const before = connection.receiveProgress();
    ws.emit(sign, ...values);
    expect(connection.receiveProgress(), sign).toBeGreaterThan(before);
  }
  ws.emit('close', 1000, '');
});

/** One end of a connection between two heartbeats. */
class End implements MonitoredConnection {
  readonly bufferedBytes = 0;
  readonly messages = 0;
  readonly reading = true;
  readonly heartbeat: Heartbeat;
  peer: End = this;
  use: ConnectionUse = 'active';
  isOld = false;
  isUnreachable = false;
  messagesSent = 0;
  pings = 0;
  keepalives = 0;
  longestSilenceMs = 0;
  isEnded = false;
  #heardAtMs = Date.now();
  #frames = 0;

  constructor(heartbeat: Heartbeat) {
    this.heartbeat = heartbeat;
    heartbeat.add(this);
  }

  push(): void {
    this.messagesSent++;
    this.#transmit();
  }

  ping(): void {
    this.pings++;
    if (this.#transmit()) this.peer.#transmit();
  }

  requestKeepalives(): void {
    this.ping();
    if (!this.peer.isOld) this.peer.heartbeat.onKeepalivesRequested(this.peer);
  }

  sendKeepalive(intervals: number): void {
    this.keepalives++;
    if (this.#transmit()) this.peer.heartbeat.onKeepalive(this.peer, intervals);
  }

  receiveProgress(): number {
    return this.#frames;
  }

  drainedBytes(): number {
    return 0;
  }

  timedOut(): void {
    this.isEnded = true;
  }

  #transmit(): boolean {
    const { peer } = this;
    if (this.isUnreachable || peer.isUnreachable) return false;
    peer.#frames++;
    peer.longestSilenceMs = Math.max(peer.longestSilenceMs, Date.now() - peer.#heardAtMs);
    peer.#heardAtMs = Date.now();
    return true;
  }
}

/** Connects clients to one node, whose timer is out of phase with theirs, and lets them settle. */
function connected(count: number, use: ConnectionUse, isOld = false): [End, ...End[]] {
  const node = new Heartbeat(timers, undefined, CALLER_SILENCE_MS_MAX);
  const dialer = new Heartbeat(timers);
  const accepted = Array.from({ length: count }, () => Object.assign(new End(node), { isOld }));
  vi.advanceTimersByTime(1900);
  for (const peer of accepted) peer.peer = Object.assign(new End(dialer), { use, peer });
  vi.advanceTimersByTime(4100);
  return accepted.map(({ peer }) => peer) as [End, ...End[]];
}

/** Makes the peer unreachable just after its last message, and returns the seconds until `end` notices. */
function secondsToDetect(end: End): number {
  end.peer.push();
  end.peer.isUnreachable = true;
  let seconds = 0;
  for (; !end.isEnded && seconds < 100; seconds++) vi.advanceTimersByTime(1000);
  return seconds;
}

test.each([
  [300, 8],
  [2000, 20],
  [4500, 34],
])('%i idle subscribers ping once, keep proxies open and detect a dead node in %i s', (count, seconds) => {
  const [reader] = connected(count, 'subscribed');
  vi.advanceTimersByTime(120_000);
  expect([reader.pings, reader.isEnded, reader.peer.isEnded]).toEqual([1, false, false]);
  expect((reader.peer.keepalives * count) / 120).toBeLessThan(200);
  expect(Math.max(reader.longestSilenceMs, reader.peer.longestSilenceMs)).toBeLessThan(48_000);
  expect(secondsToDetect(reader)).toBe(seconds);
});

test('a subscriber keeps pinging an old node, and an old client gets no keepalives', () => {
  for (const use of ['subscribed', 'active'] as const) {
    const [reader] = connected(1000, use, use === 'subscribed');
    vi.advanceTimersByTime(40_000);
    expect([reader.pings, reader.peer.keepalives]).toEqual([11, 0]);
    expect(secondsToDetect(reader)).toBe(8);
  }
});

test('messages replace keepalives, except for the one that announces a shorter period', () => {
  const [reader, ...others] = connected(1000, 'subscribed');
  for (let beat = 1; beat <= 20; beat++) {
    if (beat === 20) for (const { peer } of others) peer.heartbeat.remove(peer);
    reader.peer.push();
    vi.advanceTimersByTime(2000);
  }
  expect(reader.peer.keepalives).toBe(2);
  expect(secondsToDetect(reader)).toBe(8);
});

test('an unused connection leaves the pings to the node, and both ends detect its loss', () => {
  const [client] = connected(1, 'unused');
  vi.advanceTimersByTime(300_000);
  expect([client.pings, client.isEnded, client.peer.isEnded]).toEqual([0, false, false]);
  expect(Math.max(client.longestSilenceMs, client.peer.longestSilenceMs)).toBeLessThan(48_000);
  expect(secondsToDetect(client)).toBe(52);
  vi.advanceTimersByTime(10_000);
  expect(client.peer.isEnded).toBe(true);
});

test.each([false, true])('a call after a long silence checks the node at once (dead: %s)', (isDead) => {
  const [client] = connected(1, 'unused');
  vi.advanceTimersByTime(20_000);
  client.peer.isUnreachable = isDead;
  client.use = 'active';
  vi.advanceTimersByTime(2000);
  expect([client.pings, client.isEnded]).toEqual([1, false]);
  client.use = 'unused';
  vi.advanceTimersByTime(4000);
  expect(client.isEnded).toBe(isDead);
});
