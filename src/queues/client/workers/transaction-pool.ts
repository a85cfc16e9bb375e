/** The transactional producers of a worker. A producer runs one transaction at a time, but jobs run concurrently. */

import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import { closedError } from '../../../core/client/errors.ts';
import {
  type Transaction,
  TransactionalProducer,
} from '../../../core/client/producer/transactional-producer.ts';
import { uuidFrom } from '../../../core/protocol/bytes/uuid.ts';

/** Every transactional id takes space in the cluster's metadata until it expires. */
const PRODUCERS_MAX = 16;
/** A killed worker's open transaction holds up its job, and the readers of its records, for this long. */
const TRANSACTION_TIMEOUT_MS = 10_000;

export class TransactionPool {
  readonly #cluster: Cluster;
  readonly #queue: string;
  /** The producers by transactional id. */
  readonly #producers = new Map<string, TransactionalProducer>();
  readonly #freeIds: string[] = [];
  readonly #waiting: ((id: string) => void)[] = [];
  #idCount = 0;
  #isClosed = false;

  constructor(cluster: Cluster, queue: string) {
    this.#cluster = cluster;
    this.#queue = queue;
  }

  async run<T>(body: (tx: Transaction) => T | Promise<T>): Promise<T> {
    const id = await this.#takeId();
    try {
      return await this.#producer(id).transaction(body);
    } catch (error) {
      // The producer may be fenced or unsure of its commit. Its successor resolves both when it initializes.
      await this.#producers.get(id)?.close({ timeoutMs: 0 });
      this.#producers.delete(id);
      throw error;
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#freeIds.push(id);
      else next(id);
    }
  }

  async close(timeoutMs: number, signal: AbortSignal): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#producers.values()].map((producer) => producer.close({ timeoutMs, signal })));
  }

  #takeId(): string | Promise<string> {
    const free = this.#freeIds.pop();
    if (free !== undefined) return free;
    if (this.#idCount === PRODUCERS_MAX) return new Promise((resolve) => this.#waiting.push(resolve));
    this.#idCount++;
    return `${this.#queue}.worker.${uuidFrom(this.#cluster.runtime.random.bytes(16))}`;
  }

  #producer(transactionalId: string): TransactionalProducer {
    if (this.#isClosed) throw closedError('worker');
    const options = { transactionalId, lingerMs: 0, transactionTimeoutMs: TRANSACTION_TIMEOUT_MS };
    const producer =
      this.#producers.get(transactionalId) ?? new TransactionalProducer(this.#cluster, options);
    this.#producers.set(transactionalId, producer);
    return producer;
  }
}
