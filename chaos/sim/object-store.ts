/** A simulated object store that is slow, fails, loses responses, and applies requests after they timed out. */

import { setMaxListeners } from 'node:events';
import {
  checkName,
  checkNotCancelled,
  checkPrefix,
  type ObjectInfo,
  type ObjectStore,
  ObjectStoreError,
  objectNotFound,
  type StoreRequestOptions,
} from '../../src/core/storage/object-store/object-store.ts';
import type { Incarnation } from './event.ts';
import type { Prng } from './prng.ts';
import type { Timeline } from './timeline.ts';

/** The probabilities of faults, per request. */
export interface StoreFaults {
  /** The request fails without effect. */
  readonly failure?: number;
  /** The request takes effect, but the caller gets an error. */
  readonly lostResponse?: number;
  /** The caller gets an error, and the request takes effect up to `LATE_MS_MAX` later. */
  readonly late?: number;
  /** The request and the response each take up to `SLOW_MS_MAX`. */
  readonly slow?: number;
}

type Operation = 'put' | 'get' | 'list' | 'delete' | 'abortUploads';

const LATENCY_MS_MAX = 15;
const SLOW_MS_MAX = 1500;
const LATE_MS_MAX = 8000;
const TIMEOUT_MS = 10_000;
/** Kept low, so that the store changes during a listing. */
const PAGE_OBJECTS = 20;

export class SimObjectStore {
  readonly location: string;
  readonly objects = new Map<string, { bytes: Uint8Array; modifiedMs: number }>();
  /** The streamed uploads that were neither completed nor aborted. */
  readonly uploads = new Set<{ readonly name: string; readonly startMs: number }>();
  /** Called after a request has taken effect, with the name of the machine that sent it. */
  readonly onApplied: ((operation: Operation, name: string, machine: string) => void)[] = [];
  faults: StoreFaults = {};
  /** Requests fail at once. */
  isDown = false;
  /** Requests time out. */
  isHanging = false;
  /** The time until which earlier requests may still fail. */
  failsUntilMs = 0;
  readonly #timeline: Timeline;
  readonly #random: Prng;

  constructor(timeline: Timeline, name: string) {
    this.location = `s3://${name}`;
    this.#timeline = timeline;
    this.#random = timeline.random.fork(`object-store/${name}`);
  }

  /** Returns the port of one process. A request that it has sent takes effect even if the process dies. */
  portFor(owner: Incarnation): ObjectStore {
    return {
      location: this.location,
      put: async (name, body, options) => {
        checkName(name);
        const upload = { name, startMs: Math.floor(this.#timeline.startWallMs + this.#timeline.nowMs) };
        const isStreamed = !(body instanceof Uint8Array);
        if (isStreamed) this.uploads.add(upload);
        const chunks: Uint8Array[] = [];
        for await (const chunk of isStreamed ? body : [body]) chunks.push(chunk);
        const bytes = new Uint8Array(Buffer.concat(chunks));
        await this.#request(owner, 'put', name, options, () => {
          if (isStreamed && !this.uploads.delete(upload)) return unavailable(name, 'the upload was aborted');
          return this.objects.set(name, { bytes, modifiedMs: upload.startMs });
        });
      },
      get: async (name, options = {}) => {
        checkName(name);
        const { position, length } = options.range ?? { position: 0, length: Number.POSITIVE_INFINITY };
        const read = () => this.objects.get(name)?.bytes.slice(position, position + length);
        return this.#request(
          owner,
          'get',
          name,
          options,
          () => read() ?? objectNotFound(this.location, name),
        );
      },
      list: (prefix, options) => this.#list(owner, prefix, options),
      delete: async (name, options) => {
        checkName(name);
        await this.#request(owner, 'delete', name, options, () => this.objects.delete(name));
      },
      abortUploads: (prefix, beforeMs, options) =>
        this.#request(owner, 'abortUploads', prefix, options, () => {
          const stale = [...this.uploads].filter(
            ({ name, startMs }) => name.startsWith(prefix) && startMs < beforeMs,
          );
          for (const upload of stale) this.uploads.delete(upload);
          return stale.length;
        }),
      close: () => {},
    };
  }

  async *#list(
    owner: Incarnation,
    prefix: string,
    options?: StoreRequestOptions,
  ): AsyncGenerator<ObjectInfo> {
    checkPrefix(prefix);
    let after = '';
    const nextPage = (): ObjectInfo[] =>
      [...this.objects]
        .filter(([name]) => name.startsWith(prefix) && name > after)
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .slice(0, PAGE_OBJECTS)
        .map(([name, { bytes, modifiedMs }]) => ({ name, sizeBytes: bytes.length, modifiedMs }));
    do {
      const page = await this.#request(owner, 'list', prefix, options, nextPage);
      after = page[PAGE_OBJECTS - 1]?.name ?? '';
      yield* this.#random.shuffle(page);
    } while (after !== '');
  }

  #request<Result>(
    owner: Incarnation,
    operation: Operation,
    name: string,
    { signal }: StoreRequestOptions = {},
    apply: () => Result | ObjectStoreError,
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      if (!owner.alive) return;
      checkNotCancelled(name, signal);
      const [timeline, random] = [this.#timeline, this.#random];
      const respond = (delayMs: number, result: Result | ObjectStoreError): void => {
        const deliver = () => {
          signal?.removeEventListener('abort', cancel);
          if (result instanceof ObjectStoreError) reject(result);
          else resolve(result);
        };
        if (result instanceof ObjectStoreError && result.kind === 'unavailable')
          this.failsUntilMs = Math.max(this.failsUntilMs, timeline.nowMs + delayMs);
        if (owner.alive) timeline.schedule(delayMs, 'store response', deliver, owner);
      };
      const cancel = () => respond(0, unavailable(name, 'the request was cancelled'));
      if (signal) setMaxListeners(0, signal);
      signal?.addEventListener('abort', cancel);

      const { failure = 0, lostResponse = 0, late = 0, slow = 0 } = this.faults;
      const latencyMs = () => random.between(1, random.chance(slow) ? SLOW_MS_MAX : LATENCY_MS_MAX);
      if (this.isHanging) return respond(TIMEOUT_MS, unavailable(name, 'injected timeout'));
      if (this.isDown || random.chance(failure))
        return respond(latencyMs(), unavailable(name, 'injected failure'));
      const isLate = random.chance(late);
      if (lostResponse > 0) this.failsUntilMs = Math.max(this.failsUntilMs, timeline.nowMs + 2 * SLOW_MS_MAX);
      if (isLate) respond(latencyMs(), unavailable(name, 'injected timeout'));
      timeline.schedule(isLate ? random.between(1, LATE_MS_MAX) : latencyMs(), `store ${operation}`, () => {
        const result = apply();
        if (!(result instanceof ObjectStoreError))
          for (const observe of this.onApplied) observe(operation, name, owner.node.name);
        if (isLate) return;
        respond(
          latencyMs(),
          random.chance(lostResponse) ? unavailable(name, 'injected loss of the response') : result,
        );
      });
    });
  }
}

function unavailable(name: string, reason: string): ObjectStoreError {
  return new ObjectStoreError('unavailable', name, `the request for ${name} failed: ${reason}`);
}
