/** Runs a query on the instances whose active tasks have the store, and merges their committed rows. */

import { addTo } from '../../core/client/grouping.ts';
import { bounded, type CallOptions, throwIfAborted } from '../../core/client/waiting.ts';
import { retry } from '../../core/platform/time/retry.ts';
import { partitionOfKey } from '../../core/protocol/keys/murmur2.ts';
import type { Context } from '../runtime/context.ts';
import { reasonOf, StreamsError } from '../runtime/failures.ts';
import type { Instance } from '../runtime/instance.ts';
import { taskIdOf } from '../runtime/member.ts';
import { inputTopicsOf } from '../runtime/takeover.ts';
import { decodeState, encodeState } from '../state/codec.ts';
import type { StoreQuery, StoreRow, Subtopology } from '../topology/types.ts';
import type { QueryChannel, QueryEndpoint, QueryHandler } from './transport.ts';

const RETRY_MS = 100;
/** A frozen instance loses its tasks after about this long, so the query then looks for their new owner. */
const ATTEMPT_MS = 6_000;

interface Request {
  readonly applicationId: string;
  readonly store: string;
  readonly partitions: readonly number[];
  readonly query: StoreQuery;
}

type Response = { readonly rows: StoreRow[] } | { readonly error: string; readonly retriable: boolean };

const encoder = new TextEncoder();

export function checkQuery(isValid: unknown, problem: string): asserts isValid {
  if (!isValid) throw new StreamsError('INVALID_QUERY', problem);
}

export class QueryRouter implements QueryHandler {
  channel: QueryChannel | undefined;
  readonly #context: Context;
  readonly #instance: Instance;

  constructor(context: Context, instance: Instance) {
    this.#context = context;
    this.#instance = instance;
  }

  /** Retries for `queryTimeoutMs` while a task is moving or restoring. It never returns a partial result. */
  query(store: string, query: StoreQuery, options?: CallOptions): Promise<StoreRow[]> {
    return bounded(this.#context.cluster, options, ({ signal }) => this.#query(store, query, signal));
  }

  async #query(store: string, query: StoreQuery, signal: AbortSignal | undefined): Promise<StoreRow[]> {
    const { cluster, settings, telemetry } = this.#context;
    const { clock, timers } = cluster.runtime;
    this.#check(query);
    const deadlineMs = clock.monotonicMs() + settings.queryTimeoutMs;
    return retry(
      timers,
      () => {
        throwIfAborted(signal);
        return this.#attempt(store, query, Math.min(deadlineMs, clock.monotonicMs() + ATTEMPT_MS));
      },
      (cause) => {
        if (cause instanceof StreamsError || signal?.aborted) throw cause;
        if (telemetry.state !== 'stopped' && clock.monotonicMs() + RETRY_MS < deadlineMs) return RETRY_MS;
        const message = `the store "${store}" was not available within queryTimeoutMs: ${reasonOf(cause)}`;
        throw new StreamsError('STORE_UNAVAILABLE', message, { cause });
      },
    );
  }

  respond(text: string): string {
    let retriable = false;
    try {
      const { applicationId, store, partitions, query } = JSON.parse(text) as Request;
      this.#check(query);
      checkQuery(
        Array.isArray(partitions) && partitions.every(Number.isInteger),
        'partitions must be a list of integers',
      );
      // The rest can fail because the sender's view is outdated: a port or a task has a new owner.
      retriable = true;
      checkQuery(
        applicationId === this.#context.settings.applicationId,
        'the endpoint belongs to another application',
      );
      return encodeState({ rows: this.#local(store, [...new Set(partitions)], query) } satisfies Response);
    } catch (error) {
      if (!retriable) this.onRejected(reasonOf(error));
      return encodeState({ error: reasonOf(error), retriable } satisfies Response);
    }
  }

  onRejected(reason: string): void {
    this.#context.telemetry.counts.queriesRejected++;
    this.#context.telemetry.warn({ reason }, 'A query was rejected');
  }

  #check({ key, from, to, limit }: StoreQuery): void {
    const { queryRowsMax } = this.#context.settings;
    checkQuery(
      [key, from, to].every((each) => each === undefined || typeof each === 'string'),
      'keys must be strings',
    );
    // One extra row lets the caller detect a result that exceeds the limit.
    checkQuery(
      Number.isInteger(limit) && limit >= 1 && limit <= queryRowsMax + 1,
      `limit must be an integer from 1 to queryRowsMax (${queryRowsMax})`,
    );
  }

  #find(store: string) {
    const { subtopologies, globalTables } = this.#context.topology;
    const stores = subtopologies.flatMap((subtopology) =>
      subtopology.stores.flatMap(({ name, query, changelog }, index) =>
        query ? [{ name, query, changelog, subtopology, index }] : [],
      ),
    );
    const found = stores.find(({ name }) => name === store);
    if (found) return found;
    const names = [...stores, ...globalTables].map(({ name }) => name).join(', ');
    throw new StreamsError(
      'INVALID_QUERY',
      `there is no queryable store "${store}"; the application has: ${names || 'none'}`,
    );
  }

  async #attempt(store: string, query: StoreQuery, deadlineMs: number): Promise<StoreRow[]> {
    const { cluster, topology, state } = this.#context;
    const table = topology.globalTables.find(({ name }) => name === store);
    if (table) {
      const replica = state.globals.get(store)?.[0];
      if (!replica || !this.#instance.session?.hasGlobalTables) throw new Error('it is loading');
      return table.query(replica.store, query);
    }
    const { subtopology, changelog } = this.#find(store);
    if (!this.#instance.member?.target) throw new Error('this instance has not joined its group');
    const all = [...(await cluster.topic(changelog.name, deadlineMs)).partitions.keys()];
    const read = (partitions: readonly number[]) =>
      this.#read(
        subtopology,
        { applicationId: topology.applicationId, store, partitions, query },
        deadlineMs,
      );
    if (query.key === undefined) return read(all);
    const home = partitionOfKey(encoder.encode(query.key), all.length);
    const rows = await read([home]);
    // The producers of a source topic may use another partitioner or key format, as librdkafka does by default.
    return rows.length > 0 || subtopology.sourceTopics.length === 0
      ? rows
      : read(all.filter((each) => each !== home));
  }

  async #read(subtopology: Subtopology, request: Request, deadlineMs: number): Promise<StoreRow[]> {
    const byOwner = new Map<QueryEndpoint | undefined, number[]>();
    for (const partition of request.partitions)
      addTo(byOwner, this.#ownerOf(subtopology, partition), partition);
    const results = [...byOwner].map(async ([owner, partitions]) =>
      owner
        ? this.#remote(owner, { ...request, partitions }, deadlineMs)
        : this.#local(request.store, partitions, request.query),
    );
    return firstRows((await Promise.all(results)).flat(), request.query.limit);
  }

  /** Returns the endpoint of a task's owner, or undefined if that is this instance. */
  #ownerOf(subtopology: Subtopology, partition: number): QueryEndpoint | undefined {
    const { member } = this.#instance;
    if (member?.target?.get(taskIdOf(subtopology.id, partition))?.role === 'active') return undefined;
    const topics = inputTopicsOf(subtopology);
    const owner = member?.endpoints.find(({ activePartitions }) =>
      activePartitions.some(
        ({ topic, partitions }) => topics.includes(topic) && partitions.includes(partition),
      ),
    );
    if (owner && this.channel) return owner.userEndpoint;
    throw new Error(
      `partition ${partition} is moving or on another instance; every instance needs the option "queries"`,
    );
  }

  #local(store: string, partitions: readonly number[], query: StoreQuery): StoreRow[] {
    const found = this.#find(store);
    const { member, session } = this.#instance;
    if (!member?.isConfirmed) throw new Error('the instance has lost contact with its group');
    let rows: StoreRow[] = [];
    for (const partition of partitions) {
      const id = taskIdOf(found.subtopology.id, partition);
      const replica = this.#context.state.tasks.get(id)?.replicas[found.index];
      if (!replica || !session?.isRunning(id))
        throw new Error(`partition ${partition} is moving or restoring`);
      rows = firstRows(rows.concat(found.query(replica.store, query)), query.limit);
    }
    return rows;
  }

  async #remote(owner: QueryEndpoint, request: Request, deadlineMs: number): Promise<StoreRow[]> {
    const { cluster } = this.#context;
    const text = await bounded(
      cluster,
      { timeoutMs: Math.max(1, Math.ceil(deadlineMs - cluster.runtime.clock.monotonicMs())) },
      ({ signal }) =>
        (this.channel as QueryChannel).send(owner, JSON.stringify(request), signal as AbortSignal),
      () => new Error(`${owner.host}:${owner.port} did not respond`),
    );
    const response = decodeState(text) as Response;
    if ('rows' in response) return response.rows;
    checkQuery(response.retriable, response.error);
    throw new Error(response.error);
  }
}

const firstRows = (rows: StoreRow[], limit: number): StoreRow[] =>
  rows
    .sort((a, b) => (a.key === b.key ? (a.start ?? 0) - (b.start ?? 0) : a.key < b.key ? -1 : 1))
    .slice(0, limit);
