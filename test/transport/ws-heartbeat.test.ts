import { EventEmitter } from 'node:events';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { WebSocket } from 'ws';
import type { Timers } from '../../src/platform/ports.ts';
import { WsConnection } from '../../src/transport/ws-connection.ts';
import { Heartbeat, type MonitoredConnection } from '../../src/transport/ws-heartbeat.ts';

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
