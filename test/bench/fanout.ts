/**
 * `make bench ONLY=fanout [PARTS=broadcast,idle,keyed] [SYSTEMS=subscribe,consumer,odradek,ws,nats]`: compares push
 * subscriptions on one node with a bare `ws` server and with NATS over WebSocket, using records of 200 bytes. Only
 * Odradek stores them. Requires Linux, Go and 17,000 file descriptors.
 *
 * - broadcast: 2,000 and 10,000 readers get the same five records per second.
 * - idle: 10,000 readers wait. Their memory is the growth of the server's resident set.
 * - keyed: 100 and 10,000 readers with one key each share 5,000 records per second, in six partitions.
 *
 * The systems `subscribe` and `consumer` are Odradek with 2,000 Node.js clients, in the first two parts.
 */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { cpuSeconds } from './compare/contender.ts';
import { EVERYBODY, type Reader, SYSTEMS, type System } from './fanout/systems.ts';

const VALUE_BYTES = 200;
/** Each value starts with this mark and its send time, so that readers need not parse any protocol. */
const MARK = Buffer.from('<sent at>');
const TIME_CHARS = 12;
const CONNECTS_AT_ONCE = 100;
const WARM_UP_SECONDS = 3;
const MEASURED_SECONDS = 4;
const DRAIN_MS_MAX = 30_000;
/** Includes one ping and two empty Push messages for every reader of Odradek. */
const IDLE_SECONDS = 50;
const CLIENT_KINDS = ['subscribe', 'consumer'];
const CLIENTS = 2000;
const isClient = (name: string) => CLIENT_KINDS.includes(name);

/** The readers of one running server. */
class Audience {
  readonly name: string;
  readonly system: System;
  readonly readers: Reader[] = [];
  readonly emptyKilobytes: number;
  #delaysMs: number[] = [];

  constructor(name: string, system: System) {
    this.name = name;
    this.system = system;
    this.emptyKilobytes = residentKilobytes(system);
  }

  static async start(
    name: string,
    partitions: number,
    count: number,
    keyOf: (index: number) => string,
  ): Promise<Audience> {
    console.error(`  ${name}, ${count} readers`);
    const audience = new Audience(name, (await SYSTEMS[name]?.(partitions)) as System);
    const { system, readers } = audience;
    while (readers.length < count) {
      const opening = Array.from({ length: CONNECTS_AT_ONCE }, (_, index) =>
        system.subscribe(keyOf(readers.length + index), audience.#receive),
      );
      readers.push(...(await Promise.all(opening)));
    }
    return audience;
  }

  async stop(): Promise<void> {
    // The server closes first, so that the readers' ports are free again at once. Clients would reconnect, though.
    if (!isClient(this.name)) await this.system.stop();
    await Promise.all(this.readers.map((reader) => reader.close()));
    if (isClient(this.name)) await this.system.stop();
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
const idleCpuRow = (readers: number) => `idle, ${readers} readers: CPU (% of a core)`;
const idleMemoryRow = (readers: number) => `idle, ${readers} readers: memory each (kB)`;

function record(row: string, name: string, value: number): void {
  figures[row] = { ...figures[row], [name]: Number(value.toFixed(1)) };
}

async function deliveries(name: string, part: 'broadcast' | 'keyed', readers: number): Promise<void> {
  const isKeyed = part === 'keyed';
  const keyOf = (index: number) => (isKeyed ? `user-${index % readers}` : EVERYBODY);
  const audience = await Audience.start(name, isKeyed ? 6 : 1, readers, keyOf);
  const run = (seconds: number) =>
    isKeyed ? audience.run(seconds, 5000, 1, keyOf) : audience.run(seconds, 5, readers, keyOf);
  await run(WARM_UP_SECONDS);
  const { cpuUs, medianMs } = await run(MEASURED_SECONDS);
  record(cpuRow(part, readers), name, cpuUs);
  record(`${part}, ${readers} readers: median delay (ms)`, name, medianMs);
  await audience.stop();
}

function residentKilobytes({ pids }: System): number {
  return Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pids[0]}/status`, 'utf8'))?.[1]) * 1.024;
}

/** Measures several servers during the same period. */
async function idle(names: readonly string[], seconds: number): Promise<void> {
  if (names.length === 0) return;
  const audiences: Audience[] = [];
  for (const name of names)
    audiences.push(await Audience.start(name, 1, isClient(name) ? CLIENTS : 10_000, () => EVERYBODY));
  await sleep(WARM_UP_SECONDS * 1000);
  await Promise.all(
    audiences.map(async ({ name, system, readers: { length }, emptyKilobytes }) => {
      const before = cpuSeconds(system);
      await sleep(seconds * 1000);
      record(idleCpuRow(length), name, (100 * (cpuSeconds(system) - before)) / seconds);
      record(idleMemoryRow(length), name, (residentKilobytes(system) - emptyKilobytes) / length);
    }),
  );
  // This fails unless all readers are still subscribed.
  await Promise.all(
    audiences.map((audience) => audience.run(1, 1, audience.readers.length, () => EVERYBODY)),
  );
  await Promise.all(audiences.map((audience) => audience.stop()));
}

const PARTS: Readonly<Record<string, (names: readonly string[]) => Promise<void>>> = {
  async broadcast(names) {
    for (const name of names) await deliveries(name, 'broadcast', CLIENTS);
    for (const name of names) if (!isClient(name)) await deliveries(name, 'broadcast', 10_000);
  },
  async idle(names) {
    const ours = names.filter((name) => name === 'odradek' || isClient(name));
    await idle(ours, IDLE_SECONDS);
    for (const name of names) if (!ours.includes(name)) await idle([name], MEASURED_SECONDS);
  },
  async keyed(names) {
    for (const name of names.filter((each) => !isClient(each)))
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
process.setMaxListeners(0);
// The servers are stopped by exit handlers, which a signal would skip.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
for (const part of selected(values.parts, PARTS)) {
  console.error(part);
  await PARTS[part]?.(selected(values.systems, SYSTEMS));
}
console.table(figures);

const of = (row: string, name = 'odradek') => figures[row]?.[name] ?? Number.NaN;
const againstWs = (readers: number, name?: string) =>
  of(cpuRow('broadcast', readers), name) / of(cpuRow('broadcast', readers), 'ws');
for (const [what, value, most] of [
  ['broadcast, 2000 readers: CPU relative to ws', againstWs(2000), 2],
  ['broadcast, 10000 readers: CPU relative to ws', againstWs(10_000), 2],
  ...CLIENT_KINDS.flatMap((name) => [
    [
      `broadcast, ${CLIENTS} clients with ${name}: CPU relative to ws`,
      againstWs(CLIENTS, name),
      1.5,
    ] as const,
    [`idle, ${CLIENTS} clients with ${name}: CPU (% of a core)`, of(idleCpuRow(CLIENTS), name), 2] as const,
  ]),
  [idleCpuRow(10_000), of(idleCpuRow(10_000)), 3],
  [idleMemoryRow(10_000), of(idleMemoryRow(10_000)), 25],
  ['keyed, 10000 readers: CPU relative to 100', of(cpuRow('keyed', 10_000)) / of(cpuRow('keyed', 100)), 2],
] as const)
  if (!Number.isNaN(value))
    console.log(`${value <= most ? 'met   ' : 'MISSED'} ${what}: ${value.toFixed(2)} (at most ${most})`);
