/**
 * `make bench ONLY=fanout [PARTS=broadcast,idle,keyed] [SYSTEMS=odradek,ws,nats]`: compares push subscriptions on
 * one node with a bare `ws` server and with NATS over WebSocket, using records of 200 bytes. Only Odradek stores
 * them. Requires Linux, Go and 11,000 file descriptors.
 *
 * - broadcast: 2,000 and 10,000 readers get the same five records per second.
 * - idle: 10,000 readers wait. Their memory is the growth of the server's resident set.
 * - keyed: 100 and 10,000 readers with one key each share 5,000 records per second, in six partitions.
 */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { WebSocket } from 'ws';
import { cpuSeconds } from './compare/contender.ts';
import { EVERYBODY, SYSTEMS, type System } from './fanout/systems.ts';

const VALUE_BYTES = 200;
/** Each value starts with this mark and its send time, so that readers need not parse any protocol. */
const MARK = Buffer.from('<sent at>');
const TIME_CHARS = 12;
const CONNECTS_AT_ONCE = 100;
const WARM_UP_SECONDS = 3;
const MEASURED_SECONDS = 4;
const DRAIN_MS_MAX = 30_000;

/** The readers of one running server. */
class Audience {
  readonly system: System;
  readonly sockets: WebSocket[] = [];
  #delaysMs: number[] = [];

  constructor(system: System) {
    this.system = system;
  }

  async growTo(count: number, keyOf: (index: number) => string): Promise<void> {
    while (this.sockets.length < count) {
      const opening = Array.from({ length: CONNECTS_AT_ONCE }, (_, index) =>
        this.system.subscribe(keyOf(this.sockets.length + index)),
      );
      for (const socket of await Promise.all(opening)) this.sockets.push(socket.on('message', this.#receive));
    }
  }

  /** Publishes at a steady rate, and waits for `copies` deliveries of each record. */
  async run(seconds: number, perSecond: number, copies: number, keyOf: (index: number) => string) {
    this.#delaysMs = [];
    const [startMs, before, total] = [performance.now(), cpuSeconds(this.system), seconds * perSecond];
    for (let sent = 0; sent < total; await sleep(10)) {
      const due = Math.min(total, ((performance.now() - startMs) * perSecond) / 1000);
      const value = `${MARK}${performance.now().toFixed(1)}`.padEnd(VALUE_BYTES);
      while (sent < due) this.system.publish(keyOf(sent++), value);
    }
    const expected = total * copies;
    for (let ms = 0; this.#delaysMs.length < expected && ms < DRAIN_MS_MAX; ms += 10) await sleep(10);
    if (this.#delaysMs.length !== expected)
      throw new Error(`${this.#delaysMs.length} of ${expected} deliveries arrived`);
    return {
      cpuUs: ((cpuSeconds(this.system) - before) * 1e6) / expected,
      medianMs: this.#delaysMs.sort((left, right) => left - right)[expected >> 1] ?? 0,
    };
  }

  readonly #receive = (data: Buffer): void => {
    for (let at = data.indexOf(MARK); at >= 0; at = data.indexOf(MARK, at + VALUE_BYTES)) {
      const sentMs = Number(data.toString('latin1', at + MARK.length, at + MARK.length + TIME_CHARS));
      this.#delaysMs.push(performance.now() - sentMs);
    }
  };
}

const figures: Record<string, Record<string, number>> = {};
const cpuRow = (part: string, readers: number) => `${part}, ${readers} readers: CPU per delivery (µs)`;
const IDLE_CPU = 'idle, 10000 readers: CPU (% of a core)';
const IDLE_MEMORY = 'idle, 10000 readers: memory each (kB)';

function record(row: string, name: string, value: number): void {
  figures[row] = { ...figures[row], [name]: Number(value.toFixed(1)) };
}

async function withAudience(
  name: string,
  partitions: number,
  body: (audience: Audience) => Promise<void>,
): Promise<void> {
  const audience = new Audience((await SYSTEMS[name]?.(partitions)) as System);
  await body(audience);
  // The server closes first, so that the readers' ports are free again at once.
  await audience.system.stop();
  for (const socket of audience.sockets) socket.terminate();
}

async function deliveries(name: string, part: 'broadcast' | 'keyed', readers: number): Promise<void> {
  const isKeyed = part === 'keyed';
  const keyOf = (index: number) => (isKeyed ? `user-${index % readers}` : EVERYBODY);
  await withAudience(name, isKeyed ? 6 : 1, async (audience) => {
    await audience.growTo(readers, keyOf);
    const run = (seconds: number) =>
      isKeyed ? audience.run(seconds, 5000, 1, keyOf) : audience.run(seconds, 5, readers, keyOf);
    await run(WARM_UP_SECONDS);
    const { cpuUs, medianMs } = await run(MEASURED_SECONDS);
    record(cpuRow(part, readers), name, cpuUs);
    record(`${part}, ${readers} readers: median delay (ms)`, name, medianMs);
  });
}

function residentKilobytes({ pids }: System): number {
  return Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pids[0]}/status`, 'utf8'))?.[1]) * 1.024;
}

const PARTS: Readonly<Record<string, (name: string) => Promise<void>>> = {
  async broadcast(name) {
    for (const readers of [2000, 10_000]) await deliveries(name, 'broadcast', readers);
  },
  idle: (name) =>
    withAudience(name, 1, async (audience) => {
      const { system, sockets } = audience;
      const emptyKilobytes = residentKilobytes(system);
      await audience.growTo(10_000, () => EVERYBODY);
      await sleep(WARM_UP_SECONDS * 1000);
      // Odradek's period includes one ping and two keepalives for every reader.
      const seconds = name === 'odradek' ? 50 : MEASURED_SECONDS;
      const before = cpuSeconds(system);
      await sleep(seconds * 1000);
      record(IDLE_CPU, name, (100 * (cpuSeconds(system) - before)) / seconds);
      record(IDLE_MEMORY, name, (residentKilobytes(system) - emptyKilobytes) / sockets.length);
      // This fails unless all readers are still subscribed.
      await audience.run(1, 1, sockets.length, () => EVERYBODY);
    }),
  async keyed(name) {
    for (const readers of [100, 10_000]) await deliveries(name, 'keyed', readers);
  },
};

function selected(list: string | undefined, known: object): string[] {
  const names = list ? list.split(',') : Object.keys(known);
  if (names.every((name) => Object.hasOwn(known, name))) return names;
  console.error(`Choose from ${Object.keys(known).join(', ')}.`);
  return process.exit(2);
}

const { values } = parseArgs({ options: { parts: { type: 'string' }, systems: { type: 'string' } } });
// The servers are stopped by exit handlers, which a signal would skip.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
for (const part of selected(values.parts, PARTS)) {
  for (const name of selected(values.systems, SYSTEMS)) {
    console.error(`${part}: ${name}`);
    await PARTS[part]?.(name);
  }
}
console.table(figures);

const of = (row: string, name = 'odradek') => figures[row]?.[name] ?? Number.NaN;
const againstWs = (readers: number) =>
  of(cpuRow('broadcast', readers)) / of(cpuRow('broadcast', readers), 'ws');
for (const [what, value, most] of [
  ['broadcast, 2000 readers: CPU relative to ws', againstWs(2000), 2],
  ['broadcast, 10000 readers: CPU relative to ws', againstWs(10_000), 2],
  [IDLE_CPU, of(IDLE_CPU), 3],
  [IDLE_MEMORY, of(IDLE_MEMORY), 25],
  ['keyed, 10000 readers: CPU relative to 100', of(cpuRow('keyed', 10_000)) / of(cpuRow('keyed', 100)), 2],
] as const)
  if (!Number.isNaN(value))
    console.log(`${value <= most ? 'met   ' : 'MISSED'} ${what}: ${value.toFixed(2)} (at most ${most})`);
