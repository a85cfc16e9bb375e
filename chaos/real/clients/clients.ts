/** The clients of a run on real processes. All their operations are recorded. Start with `real-producer.ts`. */
import { join } from 'node:path';
import { destination } from 'pino';
import { LogTruncationError, type Odradek } from '../../../src/client/node.ts';
import { createLogger } from '../../../src/core/platform/logging/logger.ts';
import type { RealCluster } from '../nemesis/real-cluster.ts';
import type { ClientContext } from './context.ts';
import { RealMember } from './real-member.ts';
import { RealProducer } from './real-producer.ts';
import { RealReader } from './real-reader.ts';

/** One producer times out during faults. The other two keep retrying until the fault ends. */
const DELIVERY_TIMEOUTS_MS = [5_000, 300_000, 300_000];
const READERS = 2;
const MEMBERS = 3;

export class Clients {
  readonly context: ClientContext;
  readonly names: string[] = [];
  readonly #opened: Odradek[] = [];
  readonly #producers: RealProducer[] = [];
  readonly #readers: RealReader[] = [];
  readonly members: RealMember[] = [];

  constructor(context: ClientContext) {
    this.context = context;
  }

  /** Starts the clients. Each has its own proxied links, as if it ran on a separate machine. */
  async start(cluster: RealCluster): Promise<void> {
    for (const [index, timeoutMs] of DELIVERY_TIMEOUTS_MS.entries()) {
      const name = `p${index}`;
      const client = await this.#client(cluster, name);
      this.#producers.push(new RealProducer(name, client, this.context, timeoutMs));
    }
    for (let index = 0; index < READERS; index += 1) {
      const name = `r${index}`;
      this.#readers.push(new RealReader(name, await this.#client(cluster, name), this.context));
    }
    for (let index = 0; index < MEMBERS; index += 1) {
      const name = `m${index}`;
      this.members.push(new RealMember(name, await this.#client(cluster, name), this.context));
    }
  }

  /** Sends that have neither succeeded nor failed yet. */
  get pendingSends(): string[] {
    return this.#producers.flatMap(({ pending }) => pending);
  }

  async stopProducing(): Promise<void> {
    await Promise.all(this.#producers.map((each) => each.stop()));
  }

  async stopReading(): Promise<void> {
    await Promise.all([...this.#readers, ...this.members].map((each) => each.stop()));
  }

  /** Closes all clients, even if they have requests in flight. */
  async close(): Promise<void> {
    await Promise.all(this.#opened.map((client) => client.close()));
  }

  async #client(cluster: RealCluster, name: string): Promise<Odradek> {
    const file = destination({ dest: join(cluster.dir, `${name}.log`), mkdir: true, sync: true });
    const logger = createLogger({ level: 'info', fields: { client: name }, stream: file });
    const client = await cluster.client(name, { logger });
    client.on('truncated', ({ topic, partition, offset, divergentOffset }) => {
      this.context.recorder.unexpected.push(
        new LogTruncationError(topic, partition, offset, divergentOffset),
      );
    });
    this.names.push(name);
    this.#opened.push(client);
    return client;
  }
}
