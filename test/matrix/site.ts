/** What one process of an application has: the cluster's address, credentials, and things to close when it stops. */

import {
  type Admin,
  type ConsumerRecord,
  type Deserializer,
  json,
  Odradek,
  type OdradekOptions,
  string,
} from '../../src/client/node.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import type { Ledger } from './ledger.ts';

export const PASSWORD = 'a-password';

export interface Access {
  readonly bootstrap: string;
  /** Without users, every client is anonymous, and may do anything. */
  readonly hasUsers?: boolean;
  readonly tracing?: OdradekOptions['tracing'];
  /** The name of the mirror that keeps a standby of the cluster. */
  readonly standbyMirror?: string;
}

export class Site {
  /** Clients that are already connected do not notice a change. */
  bootstrap: string;
  /** The option of a PostgreSQL source that the runbook for a standby requires. */
  readonly sourceOptions: Pick<Access, 'standbyMirror'>;
  readonly tracing: Access['tracing'];
  readonly #hasUsers: boolean;
  readonly #ledger: Ledger;
  readonly #clients = new Map<string, Odradek>();
  readonly #closers: (() => unknown)[] = [];
  #isClosing = false;

  constructor({ bootstrap, hasUsers = false, tracing, standbyMirror }: Access, ledger: Ledger) {
    this.bootstrap = bootstrap;
    this.tracing = tracing;
    this.sourceOptions = standbyMirror ? { standbyMirror } : {};
    this.#hasUsers = hasUsers;
    this.#ledger = ledger;
  }

  /** The HTTP address of each node. */
  get urls(): string[] {
    return this.bootstrap.replaceAll('ws://', 'http://').split(',');
  }

  /** Returns `name:password`, if the cluster has users. */
  credentials(user: string): string | undefined {
    return this.#hasUsers ? `${user}:${PASSWORD}` : undefined;
  }

  /** Returns the client options of a user. Without a user, they are those of a super user. */
  options(username?: string): OdradekOptions {
    const { bootstrap, tracing } = this;
    return {
      edition: 2027,
      bootstrap,
      logger: silentLogger,
      ...(tracing && { tracing }),
      ...(this.#hasUsers && username && { sasl: { username, password: PASSWORD } }),
    };
  }

  /** Returns this process's client for a user. */
  client(user = ''): Odradek {
    const client = this.#clients.get(user) ?? new Odradek(this.options(user));
    this.#clients.set(user, client);
    return client;
  }

  /** The admin client of a super user. */
  get admin(): Admin {
    return this.client().admin();
  }

  /** Handles a record within its trace, if tracing is on. */
  async process<T>(record: ConsumerRecord<unknown, unknown>, handle: () => T): Promise<T> {
    return this.tracing ? this.tracing.process(record, handle) : handle();
  }

  /** Returns the committed records of a topic. */
  async read<V>(topic: string, value: Deserializer<V> = json<V>()): Promise<ConsumerRecord<string, V>[]> {
    const options = { key: string, value, from: 'earliest' } as const;
    await using consumer = this.client().consumer(options);
    const [{ partitions }] = await this.admin.describeTopics([topic]);
    await consumer.assign(partitions.map(({ partition }) => ({ topic, partition })));
    const records: ConsumerRecord<string, V>[] = [];
    for await (const record of consumer.untilEnd()) records.push(record);
    return records;
  }

  /** Reports it if a part of the application fails. `stop` shuts that part down. */
  run(part: string, done: Promise<unknown>, stop: () => unknown = () => {}): void {
    const ended = done.catch((error) => this.#ledger.problems.add(`${part} stopped: ${textOf(error)}`));
    this.onClose(() => Promise.allSettled([stop(), ended]));
  }

  /** Repeats a step until the process stops. */
  repeat(part: string, step: () => Promise<unknown>): void {
    const loop = async () => {
      while (!this.#isClosing) await step();
    };
    this.run(part, loop());
  }

  onClose(close: () => unknown): void {
    this.#closers.push(close);
  }

  /** Shuts the process down gracefully. */
  async close(): Promise<void> {
    this.#isClosing = true;
    await Promise.all(this.#closers.splice(0).map((close) => close()));
    const report = (error: unknown) => this.#ledger.problems.add(`a shutdown failed: ${textOf(error)}`);
    await Promise.all([...this.#clients.values()].map((client) => client.close().catch(report)));
  }
}

/** True if a planned switch has aborted a transaction, which the manual tells the application to repeat. */
export const isAbortedBySwitch = (error: unknown): boolean =>
  /restored or replaced during the transaction|as after a planned switch/.test(textOf(error));

export function textOf(error: unknown): string {
  const { code, message = JSON.stringify(error) } = Object(error);
  return code ? `${code}: ${message}` : message;
}
