import type { Client } from '@opensearch-project/opensearch';
import type { Operation } from './operations.ts';
import { failureOf, type ItemResult, statusOf } from './responses.ts';

/** The maximum size of a bulk request. Larger requests are no faster, and use more memory in OpenSearch. */
const REQUEST_BYTES = 5_000_000;
/**
 * The maximum number of operations per bulk request. OpenSearch processes a request on one core, so a batch
 * is split into several concurrent requests.
 */
const REQUEST_OPERATIONS = 1_000;
/**
 * The maximum number of bulk requests in flight. More would overflow the queues of a small OpenSearch
 * cluster.
 */
const REQUESTS_MAX = 5;

/** Receives the result of an operation, or the error of its request. */
type Settle = (operation: Operation, result: ItemResult | Error) => void;

interface Waiting {
  readonly operation: Operation;
  readonly bytes: number;
  readonly settle: Settle;
}

/** Coalesces the operations of all partitions into bulk requests, and limits the number in flight. */
export class Bulk {
  readonly #client: Client;
  readonly #timeout: { readonly timeout?: string };
  readonly #waiting: Waiting[] = [];
  #requests = 0;
  #bytesMax = REQUEST_BYTES;

  /** `shardWaitMs` replaces the minute for which OpenSearch waits for an unavailable shard. */
  constructor(client: Client, shardWaitMs?: number) {
    this.#timeout = shardWaitMs === undefined ? {} : { timeout: `${shardWaitMs}ms` };
    this.#client = client;
  }

  /** Queues operations for bulk requests, and resolves once `settle` has been called with the result of each. */
  send(operations: readonly Operation[], settle: Settle): Promise<void> {
    if (operations.length === 0) return Promise.resolve();
    return new Promise((resolve) => {
      let left = operations.length;
      const settleOne: Settle = (operation, result) => {
        settle(operation, result);
        if (--left === 0) resolve();
      };
      // Defer sending by a microtask, so that operations of other partitions can join the request.
      if (this.#waiting.length === 0) Promise.resolve().then(() => this.#next());
      for (const operation of operations)
        this.#waiting.push({ operation, bytes: Buffer.byteLength(operation.lines), settle: settleOne });
    });
  }

  #next(): void {
    while (this.#waiting.length > 0 && this.#requests < REQUESTS_MAX) {
      this.#requests++;
      this.#request(this.#take()).finally(() => {
        this.#requests--;
        this.#next();
      });
    }
  }

  #take(): Waiting[] {
    let bytes = 0;
    const end = this.#waiting.findIndex((waiting, index) => {
      bytes += waiting.bytes;
      return index === REQUEST_OPERATIONS || (index > 0 && bytes > this.#bytesMax);
    });
    return this.#waiting.splice(0, end < 0 ? this.#waiting.length : end);
  }

  async #request(waiting: readonly Waiting[]): Promise<void> {
    let items: readonly Readonly<Record<string, ItemResult>>[];
    try {
      const { body } = await this.#client.transport.request({
        method: 'POST',
        path: '/_bulk',
        querystring: { filter_path: 'items.*.status,items.*.error', ...this.#timeout },
        bulkBody: waiting.map(({ operation }) => operation.lines).join(''),
      });
      items = (body as { readonly items?: typeof items }).items ?? [];
    } catch (error) {
      this.#fail(waiting, error);
      return;
    }
    for (const [index, { operation, settle }] of waiting.entries()) {
      const [result] = Object.values(items[index] ?? {});
      settle(operation, result ?? new Error('the bulk response has no result for a document'));
    }
  }

  #fail(waiting: readonly Waiting[], error: unknown): void {
    const isTooLarge = statusOf(error) === 413;
    if (isTooLarge && waiting.length > 1) {
      this.#bytesMax = waiting.reduce((sum, { bytes }) => sum + bytes, 0) / 2;
      this.#waiting.unshift(...waiting);
      return;
    }
    const reason = 'the document exceeds the request size limit of the store';
    const result = isTooLarge ? { status: 413, error: { type: 'too_large', reason } } : failureOf(error);
    for (const { operation, settle } of waiting) settle(operation, result);
  }
}
