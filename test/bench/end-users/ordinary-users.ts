/** The ordinary users, each with a page that keeps a table of its rows, and the backend that also writes those rows. */
import { randomInt, randomUUID } from 'node:crypto';
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Odradek, Producer } from '../../../src/client/node.ts';
import { asError } from '../../../src/core/platform/as-error.ts';
import { nodeRandom } from '../../../src/core/platform/crypto/random.ts';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../../src/core/platform/time/timers.ts';
import type { Pem } from '../../../src/core/transport/tcp/tls.ts';
import { WsDialer } from '../../../src/core/transport/websocket/ws-dialer.ts';
import { LiveClient, type Table } from '../../../src/live/client/live-client.ts';
import { addressOf, type Deployment, httpRequest, PROXY_ADDRESS, TOPIC, tokenOf } from './deployment.ts';

const ROWS = 20;
const VALUE_BYTES = 100;
/** The users act this often together, which leaves over half of two cores idle, unless there are only a few. */
const ACTIONS_PER_SECOND = 25;
/** The least mean time between two actions of one user. */
const PAUSE_MS_MIN = 5000;
const ACTION_MS_MAX = 40_000;
/** The pages that load at the same time when the run starts. */
const OPENING_MAX = 20;

export const WRITERS = ['the page', 'the user, by HTTP,', 'the backend', 'the backend, by HTTP,'] as const;
type Writer = (typeof WRITERS)[number];
type Send = (key: string, value: string) => Promise<unknown>;

/** The durations, in milliseconds, of the actions that started in one phase of the run. */
export interface Delays {
  /** From the start of a write until the user's table shows it. `atMs` is the start, within the phase. */
  readonly records: { readonly writer: Writer; readonly atMs: number; readonly ms: number }[];
  /** From opening a page until its table is loaded. */
  readonly loads: number[];
}

interface User {
  readonly name: string;
  readonly address: string;
  /** The rows that the table must show. A row whose last write failed may have either value, and is undefined. */
  readonly rows: Map<string, string | undefined>;
  page?: { readonly client: LiveClient; readonly table: Table };
}

export class OrdinaryUsers {
  /** The number of errors, by message. */
  readonly errors = new Map<string, number>();
  /** The values of all acknowledged records. Each is unique. */
  readonly acknowledged = new Set<string>();
  reconnects = 0;
  readonly #deployment: Deployment;
  readonly #users: readonly User[];
  readonly #producer: Producer;
  readonly #proxy = new Agent({ keepAlive: true, localAddress: PROXY_ADDRESS, timeout: 2000 });
  readonly #backend = new Agent({ keepAlive: true, maxSockets: 20, timeout: 2000 });
  readonly #actions = new Set<Promise<void>>();
  #delays: Delays = { records: [], loads: [] };
  #phaseStartMs = 0;
  #values = 0;
  #isStopped = false;

  constructor(deployment: Deployment, backend: Odradek, count: number) {
    this.#deployment = deployment;
    this.#producer = backend.producer();
    this.#users = Array.from({ length: count }, (_, index) => ({
      name: `user-${index}`,
      address: addressOf('ordinary', index),
      rows: new Map(),
    }));
  }

  /** Writes the rows and opens the pages. The users then act until `stop`. */
  async start(): Promise<void> {
    for (let row = 0; row < ROWS; row++) {
      const records = this.#users.map(({ name, rows }) => {
        const record = { topic: TOPIC, key: `${name}/${row}`, value: this.#newValue() };
        rows.set(record.key, record.value);
        return record;
      });
      await this.#producer.sendMany(records);
      for (const { value } of records) this.acknowledged.add(value);
    }
    // The first such write creates the topic for idempotency keys.
    await this.#post('backend', 'start', '', this.#backend);
    const waiting = this.#users.values();
    const open = async () => {
      for (const user of waiting) await this.#attempt(this.#reload(user));
    };
    await Promise.all(Array.from({ length: OPENING_MAX }, open));
    for (const user of this.#users) void this.#run(user);
  }

  /** Starts a phase. The result is complete after `stop`. */
  measure(): Delays {
    this.#delays = { records: [], loads: [] };
    this.#phaseStartMs = performance.now();
    return this.#delays;
  }

  /** Waits for the actions in progress, and closes the pages. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#actions);
    await Promise.all(this.#users.map(({ page }) => page?.client.close()));
  }

  async #run(user: User): Promise<void> {
    const pauseMs = Math.max(PAUSE_MS_MIN, (1000 * this.#users.length) / ACTIONS_PER_SECOND);
    for (;;) {
      await sleep(-Math.log(1 - Math.random()) * pauseMs);
      if (this.#isStopped) return;
      const action = this.#attempt(this.#act(user));
      this.#actions.add(action);
      await action;
      this.#actions.delete(action);
    }
  }

  #act(user: User): Promise<void> {
    const { page, name, address } = user;
    const percent = randomInt(100);
    if (percent < 5 || !page || page.table.closed) return this.#reload(user);
    const write = (writer: Writer, send: Send) => this.#write(user, page.table, writer, send);
    if (percent < 65)
      return write('the page', (key, value) => page.client.send({ topic: TOPIC, key, value }));
    if (percent < 85)
      return write('the backend', (key, value) => this.#producer.send({ topic: TOPIC, key, value }));
    if (percent < 90)
      return write('the backend, by HTTP,', (key, value) => this.#post('backend', key, value, this.#backend));
    const forwarded = { 'x-forwarded-for': address };
    return write('the user, by HTTP,', (key, value) => this.#post(name, key, value, this.#proxy, forwarded));
  }

  async #attempt(action: Promise<void>): Promise<void> {
    const deadline = new AbortController();
    const timeout = sleep(ACTION_MS_MAX, undefined, deadline).then(() => {
      throw new Error(`an action did not complete within ${ACTION_MS_MAX} ms`);
    });
    await Promise.race([action, timeout]).catch((error: unknown) => this.#fail(error));
    deadline.abort('completed');
  }

  #fail(error: unknown): void {
    const message = asError(error).message.replace(/\b\d[\d.]*/g, (digits) =>
      digits.length === 3 ? digits : 'N',
    );
    this.errors.set(message, (this.errors.get(message) ?? 0) + 1);
  }

  async #reload(user: User): Promise<void> {
    const { name, address, rows } = user;
    const { secret, nodes } = this.#deployment;
    const { loads } = this.#delays;
    await user.page?.client.close();
    const startMs = performance.now();
    // The dialer passes `pem` to the socket, which is the only way to choose its address.
    const dialer = new WsDialer({ identity: { pem: { localAddress: address } as Pem } });
    const client = new LiveClient(
      {
        bootstrap: nodes.map(({ port }) => `ws://127.0.0.1:${port}`),
        sasl: { token: () => tokenOf(secret, name) },
      },
      { dialer, clock: nodeClock, timers: nodeTimers, random: nodeRandom },
    );
    const table = client.table(TOPIC, { keyPrefix: `${name}/` });
    user.page = { client, table };
    table.on('status', ({ status, error }) => {
      if (status === 'reconnecting') this.reconnects++;
      if (status === 'closed' && error) this.#fail(error);
    });
    await table.ready;
    loads.push(performance.now() - startMs);
    const isWrong = ([key, value]: [string, string | undefined]) => value && table.get(key) !== value;
    if (table.size !== ROWS || [...rows].some(isWrong)) throw new Error('a loaded table has wrong rows');
  }

  async #write({ name, rows }: User, table: Table, writer: Writer, send: Send): Promise<void> {
    const [key, value] = [`${name}/${randomInt(ROWS)}`, this.#newValue()];
    const { records } = this.#delays;
    const startMs = performance.now();
    const atMs = startMs - this.#phaseStartMs;
    const shown = new Promise<void>((resolve) => {
      const stopListening = table.on('change', (change) => {
        if (change.value !== value) return;
        records.push({ writer, atMs, ms: performance.now() - startMs });
        stopListening();
        resolve();
      });
    });
    rows.set(key, undefined);
    await send(key, value);
    rows.set(key, value);
    this.acknowledged.add(value);
    await shown;
  }

  async #post(sub: string, key: string, valueText: string, agent: Agent, headers = {}): Promise<void> {
    const { secret, nodes } = this.#deployment;
    const { status, body } = await httpRequest({
      agent,
      port: nodes[randomInt(nodes.length)]?.port,
      method: 'POST',
      path: `/v1/topics/${TOPIC}/records`,
      headers: {
        authorization: `Bearer ${tokenOf(secret, sub)}`,
        'content-type': 'application/json',
        'idempotency-key': randomUUID(),
        ...headers,
      },
    }).end(JSON.stringify({ key, valueText }));
    if (status !== 200) throw new Error(`HTTP status ${status}: ${body}`);
  }

  #newValue(): string {
    return `${this.#values++}`.padEnd(VALUE_BYTES, '.');
  }
}
