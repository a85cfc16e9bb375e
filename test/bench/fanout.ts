/**
 * `make bench ONLY=fanout [PARTS=broadcast,idle,keyed] [SYSTEMS=subscribe,consumer,odradek,ws,nats] [NODES=1]
 * [READERS=2000] [BEFORE=path]`: compares push subscriptions with a bare `ws` server and with NATS over WebSocket, using
 * records of 200 bytes. Only Odradek stores them. Requires Linux, Go and 17,000 file descriptors.
 *
 * - broadcast: 2,000 and 10,000 readers get the same five records per second.
 * - idle: 10,000 readers wait. Their memory is the growth of the server's resident set.
 * - keyed: 100 and 10,000 readers with one key each share 5,000 records per second, in six partitions. Odradek also
 *   gets as many records that no reader wants, which shows the cost of storing and filtering them.
 *
 * The systems `subscribe` and `consumer` are Odradek with 2,000 Node.js clients, in the first two parts.
 * With `NODES`, Odradek has a replica of every partition on each node, and at least one partition per node. `READERS`
 * replaces the numbers of readers. `BEFORE` is another built checkout of Odradek to compare with.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { EVERYBODY, type Reader, SYSTEMS, type System } from './fanout/systems.ts';
import { costsOf, memoryBytes } from './node-costs.ts';
import { settings } from './settings.ts';

const options = settings(['parts', 'systems', 'nodes', 'readers', 'before']);
const NODES = Number(options.nodes || 1);
const BEFORE = ' (before)';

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
const kindOf = (name: string) => name.replace(BEFORE, '');
const isClient = (name: string) => CLIENT_KINDS.includes(kindOf(name));
const isOurs = (name: string) => kindOf(name) === 'odradek' || isClient(name);
const counts = (...usual: number[]) => (options.readers ? [Number(options.readers)] : usual);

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
    const checkout = name.endsWith(BEFORE) ? (options.before as string) : '.';
    const setup = { checkout, nodes: NODES, partitions: Math.max(partitions, NODES) };
    const audience = new Audience(name, (await SYSTEMS[kindOf(name)]?.(setup)) as System);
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
    const [total, ownCpu] = [seconds * perSecond, process.cpuUsage()];
    const [cpuMs = 0] = await costsOf(this.system.pids, () => this.#deliver(total, perSecond, copies, keyOf));
    const { user, system } = process.cpuUsage(ownCpu);
    const count = total * Math.max(1, copies);
    return {
      cpuUs: (cpuMs * 1000) / count,
      readersCpuUs: (user + system) / count,
      medianMs: this.#delaysMs.sort((left, right) => left - right)[count >> 1] ?? 0,
    };
  }

  async #deliver(total: number, perSecond: number, copies: number, keyOf: (index: number) => string) {
    const startMs = performance.now();
    for (let sent = 0; sent < total; await sleep(10)) {
      const due = Math.min(total, ((performance.now() - startMs) * perSecond) / 1000);
      const value = `${MARK}${performance.now().toFixed(1)}`.padEnd(VALUE_BYTES);
      while (sent < due) this.system.publish(keyOf(sent++), value);
    }
    const expected = total * copies;
    for (let ms = 0; this.#delaysMs.length < expected && ms < DRAIN_MS_MAX; ms += 10) await sleep(10);
    if (this.#delaysMs.length !== expected)
      throw new Error(`${this.#delaysMs.length} of ${expected} deliveries arrived`);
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
const delayRow = (part: string, readers: number) => `${part}, ${readers} readers: median delay (ms)`;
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
  const { cpuUs, readersCpuUs, medianMs } = await run(MEASURED_SECONDS);
  record(cpuRow(part, readers), name, cpuUs);
  record(delayRow(part, readers), name, medianMs);
  record(`${part}, ${readers} readers: the readers' CPU per delivery (µs)`, name, readersCpuUs);
  if (isKeyed && isOurs(name)) {
    const unread = await audience.run(MEASURED_SECONDS, 5000, 0, (index) => `nobody-${index % readers}`);
    record(`keyed, ${readers} readers: CPU per unwanted record (µs)`, name, unread.cpuUs);
  }
  await audience.stop();
}

function residentKilobytes({ pids }: System): number {
  return pids.reduce((sum, pid) => sum + memoryBytes(pid, 'VmRSS') / 1000, 0);
}

/** Measures several servers during the same period. */
async function idle(names: readonly string[], seconds: number): Promise<void> {
  if (names.length === 0) return;
  const audiences: Audience[] = [];
  for (const name of names)
    for (const count of counts(isClient(name) ? CLIENTS : 10_000))
      audiences.push(await Audience.start(name, 1, count, () => EVERYBODY));
  await sleep(WARM_UP_SECONDS * 1000);
  await Promise.all(
    audiences.map(async ({ name, system, readers: { length }, emptyKilobytes }) => {
      const [cpuMs = 0] = await costsOf(system.pids, () => sleep(seconds * 1000));
      record(idleCpuRow(length), name, cpuMs / 10 / seconds);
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
    for (const readers of counts(CLIENTS, 10_000))
      for (const name of names)
        if (readers <= CLIENTS || !isClient(name)) await deliveries(name, 'broadcast', readers);
  },
  async idle(names) {
    const ours = names.filter(isOurs);
    await idle(ours, IDLE_SECONDS);
    for (const name of names) if (!ours.includes(name)) await idle([name], MEASURED_SECONDS);
  },
  async keyed(names) {
    for (const name of names.filter((each) => !isClient(each)))
      for (const readers of counts(100, 10_000)) await deliveries(name, 'keyed', readers);
  },
};

function selected(list: string | undefined, known: object): string[] {
  const names = list ? list.split(',') : Object.keys(known);
  if (names.every((name) => Object.hasOwn(known, name))) return names;
  console.error(`Choose from ${Object.keys(known).join(', ')}.`);
  return process.exit(2);
}

const names = selected(options.systems, SYSTEMS).flatMap((name) =>
  options.before && isOurs(name) ? [name, name + BEFORE] : name,
);
process.setMaxListeners(0);
// The servers are stopped by exit handlers, which a signal would skip.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
for (const part of selected(options.parts, PARTS)) {
  console.error(part);
  await PARTS[part]?.(names);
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
    [
      `idle, ${CLIENTS} clients with ${name}: CPU (% of a core)`,
      of(idleCpuRow(CLIENTS), name),
      NODES > 1 ? 3 : 2,
    ] as const,
    [
      `broadcast, ${CLIENTS} clients with ${name}: median delay relative to ws`,
      of(delayRow('broadcast', CLIENTS), name) / of(delayRow('broadcast', CLIENTS), 'ws'),
      2,
    ] as const,
  ]),
  [idleCpuRow(10_000), of(idleCpuRow(10_000)), 3],
  [idleMemoryRow(10_000), of(idleMemoryRow(10_000)), 25],
  ...[100, 10_000].map(
    (readers) =>
      [
        `keyed, ${readers} readers: CPU relative to NATS`,
        of(cpuRow('keyed', readers)) / of(cpuRow('keyed', readers), 'nats'),
        1.5,
      ] as const,
  ),
  ['keyed, 10000 readers: CPU relative to 100', of(cpuRow('keyed', 10_000)) / of(cpuRow('keyed', 100)), 2],
] as const)
  if (!Number.isNaN(value))
    console.log(`${value <= most ? 'met   ' : 'MISSED'} ${what}: ${value.toFixed(2)} (at most ${most})`);
