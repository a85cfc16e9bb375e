/**
 * Sends the calls on claimable jobs to their owners. Each `ClaimSession` keeps its calls in order, and its retries have
 * no second effect. The sessions of one client and queue share requests.
 */

import { isUnknownTopic } from '../../../core/client/admin/retry.ts';
import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { atMost } from '../../../core/platform/time/retry.ts';
import { uuidFrom } from '../../../core/protocol/bytes/uuid.ts';
import type {
  AddResult,
  ChangeArgs,
  JobChange,
  JobChangeResults,
  JobQuery,
  JobQueryResults,
  NewJob,
  Page,
  QueryArgs,
} from '../../protocol/job-calls.ts';
import { jobKeyOf } from '../../protocol/job-tracking.ts';
import type { QueueOptions } from '../types.ts';
import { CallLane, type CallResult, type LaneOptions } from './call-lane.ts';
import { JobOwner } from './job-owner.ts';

/** A worker has its next job already, so it waits only this long for another queue to learn of the last one. */
const RELAY_WAIT_MS = 1_000;
/** These calls wait for the other queues without that limit, because a large flow needs longer. */
const FLOW_REMOVALS = ['remove', 'removeIdleChildren'];
const RELAY_TIMEOUT_MS = 30_000;
/** A session with more calls in progress uses a second lane, so that it prepares one batch while the node runs another. */
const OVERLAP_CALLS_MIN = 16;
/** The calls of a worker's slots, which do not depend on each other's order. */
const INDEPENDENT_CALLS = ['finish', 'claim'];

/** The results of the added jobs that other queues have not given their own id, by key. */
export type Renamed = Map<string, AddResult>;

export type SendCall = (
  lane: CallLane,
  name: string,
  args: unknown,
  isChange: boolean,
) => Promise<CallResult>;

export interface SessionOptions extends LaneOptions {
  /** Replaces `CallLane.send` for the session's ordered calls. */
  readonly send?: SendCall | undefined;
  /** Gets the errors of messages to other queues. Any worker of the queue delivers those later. */
  onError(error: Error): void;
}

/** The messages from one queue to another. */
interface Route {
  readonly from: string;
  readonly to: string;
}

type CallerClock = LaneOptions['nowMs'];

/** Returns the routes that the jobs of a flow travel, by the number of routes before them. Parents precede their children. */
function routesOf(first: string, jobs: readonly NewJob[]): Route[][] {
  const hops = new Map<string, number>();
  const routes: Route[][] = [];
  for (const { queue: to = first, id = '', parent, route } of jobs) {
    const before = parent && route === 'parent' ? hops.get(jobKeyOf(parent)) : undefined;
    const from = parent && before !== undefined ? parent.queue : first;
    const hop = before ?? 0;
    hops.set(jobKeyOf({ queue: to, id }), from === to ? hop : hop + 1);
    if (from === to) continue;
    routes[hop] ??= [];
    routes[hop].push({ from, to });
  }
  return routes;
}

const clients = new WeakMap<Cluster, ClaimClient>();

export class ClaimClient {
  readonly cluster: Cluster;
  /** Applies to the queues that this client creates. */
  replicationFactor: QueueOptions['replicationFactor'];
  readonly #owners = new Map<string, JobOwner>();
  /** The lanes that carry messages, by queue. */
  readonly #couriers = new Map<string, CallLane>();
  /** The running delivery of each route, and the one that follows it. */
  readonly #deliveries = new Map<string, { last: Promise<Delivered>; hasStarted: boolean }>();

  private constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  static of(cluster: Cluster): ClaimClient {
    const client = clients.get(cluster) ?? new ClaimClient(cluster);
    clients.set(cluster, client);
    return client;
  }

  session(queue: string, options: SessionOptions): ClaimSession {
    return new ClaimSession(this, () => this.#lane(queue, options), options);
  }

  /**
   * Delivers the messages of a queue to these others, and then the messages that those cause. If another delivery takes
   * a message first, only that one learns what it has caused. So a flow names its routes in `planned`.
   */
  async relay(
    from: string,
    receivers: readonly string[],
    nowMs?: CallerClock,
    planned: readonly Route[][] = [],
  ): Promise<Renamed> {
    const renamed: Renamed = new Map();
    let routes: Route[] = receivers.map((to) => ({ from, to }));
    for (let hop = 0; routes.length > 0 || hop < planned.length; hop++) {
      const deliveries = routes.concat(planned[hop] ?? []).map((route) => this.#deliverSoon(route, nowMs));
      const all = await Promise.all(new Set(deliveries));
      for (const [key, result] of all.flatMap(({ results }) => results)) renamed.set(key, result);
      routes = all.flatMap(({ next }) => next);
    }
    return renamed;
  }

  #lane(queue: string, options: LaneOptions): CallLane {
    const owner = this.#owners.get(queue) ?? new JobOwner(this.cluster, queue, () => this.replicationFactor);
    this.#owners.set(queue, owner);
    return new CallLane(owner, uuidFrom(this.cluster.runtime.random.bytes(16)), options);
  }

  #courier(queue: string): CallLane {
    const lane = this.#couriers.get(queue) ?? this.#lane(queue, { timeoutMs: RELAY_TIMEOUT_MS });
    this.#couriers.set(queue, lane);
    return lane;
  }

  /** Callers share a delivery that has not started. A running one may already have read its last message. */
  #deliverSoon(route: Route, nowMs: CallerClock): Promise<Delivered> {
    const key = `${route.from} ${route.to}`;
    const known = this.#deliveries.get(key);
    if (known && !known.hasStarted) return known.last;
    const start = () => {
      entry.hasStarted = true;
      return this.#deliver(route, nowMs).finally(() => {
        if (this.#deliveries.get(key) === entry) this.#deliveries.delete(key);
      });
    };
    const entry = { last: Promise.resolve(known?.last).then(start, start), hasStarted: false };
    this.#deliveries.set(key, entry);
    return entry.last;
  }

  async #deliver({ from, to }: Route, nowMs: CallerClock): Promise<Delivered> {
    const [source, target] = [this.#courier(from), this.#courier(to)];
    // A queue that was deleted, or that a flow has not reached, has no messages.
    const read = (delivered: number): Promise<JobChangeResults['outbox']> =>
      source.send('outbox', { to, delivered }, true, { mayCreate: false }).then(
        ({ value }) => value as never,
        (error) => (isUnknownTopic(error) ? { messages: [], lastStamp: 0 } : Promise.reject(error)),
      );
    const results: JobChangeResults['deliver'] = [];
    const receivers = new Set<string>();
    let { messages, lastStamp } = await read(0);
    // Later messages have their own callers, and must not keep this one waiting.
    while ((messages[0]?.[0] ?? Number.NaN) <= lastStamp) {
      // Only a new job is worth creating a queue that was deleted.
      const mayCreate = messages.some(([, { type }]) => type === 'add');
      const sent = await target
        .send('deliver', { from, messages }, true, { mayCreate, nowMs })
        .catch((error) => {
          if (mayCreate || !isUnknownTopic(error)) throw error;
          return { value: [], outboxes: [] };
        });
      results.push(...(sent.value as JobChangeResults['deliver']));
      for (const queue of sent.outboxes) receivers.add(queue);
      ({ messages } = await read(messages.at(-1)?.[0] ?? 0));
    }
    return { results, next: Array.from(receivers, (next) => ({ from: to, to: next })) };
  }
}

interface Delivered {
  readonly results: JobChangeResults['deliver'];
  readonly next: Route[];
}

/** The calls of one user on one queue. The queue is created when a call finds it missing. */
export class ClaimSession {
  readonly #client: ClaimClient;
  readonly #lane: CallLane;
  readonly #options: SessionOptions;
  readonly #send: SendCall;
  readonly #relays = new Set<Promise<unknown>>();
  readonly #openLane: () => CallLane;
  #secondLane: CallLane | undefined;

  /** Use `ClaimClient.session`. */
  constructor(client: ClaimClient, openLane: () => CallLane, options: SessionOptions) {
    this.#client = client;
    this.#lane = openLane();
    this.#openLane = openLane;
    this.#options = options;
    this.#send = options.send ?? ((lane, name, args, isChange) => lane.send(name, args, isChange));
  }

  get hasOtherJobs(): JobOwner['hasOtherJobs'] {
    return this.#lane.owner.hasOtherJobs;
  }

  /**
   * Resolves once the change is durable. Other queues of a flow normally know of it by then.
   * @throws JobConflictError if the state of the job or queue rules it out
   */
  change<Name extends JobChange>(name: Name, args: ChangeArgs<Name>): Promise<JobChangeResults[Name]> {
    return this.#send(this.#laneFor(name), name, args, true).then(({ value, outboxes }: CallResult) => {
      if (outboxes.length === 0) return value as never;
      if (FLOW_REMOVALS.includes(name)) return this.relay(outboxes).then(() => value as never);
      const { timers } = this.#client.cluster.runtime;
      return atMost(timers, RELAY_WAIT_MS, this.relay(outboxes)).then(() => value as never);
    });
  }

  /** Like `change`, but waits until the jobs have reached all their queues, and fails if they cannot. */
  async add(args: ChangeArgs<'add'>): Promise<{ results: AddResult[]; renamed: Renamed | undefined }> {
    const { value, outboxes } = await this.#send(this.#lane, 'add', args, true);
    const results = value as AddResult[];
    if (outboxes.length === 0) return { results, renamed: undefined };
    const from = this.#lane.owner.queue;
    const relayed = this.#track(
      this.#client.relay(from, outboxes, this.#options.nowMs, routesOf(from, args.jobs)),
    );
    // The messages may be those of other calls in the same request.
    const isOwn = args.jobs.some(({ queue, parent }) => queue ?? parent);
    return { results, renamed: isOwn ? await relayed : await relayed.catch(this.#report) };
  }

  query<Name extends JobQuery>(name: Name, args: QueryArgs<Name>): Promise<JobQueryResults[Name]> {
    return this.#send(this.#lane, name, args, false).then(({ value }) => value as never);
  }

  /** Reads a whole range, which may take several calls. */
  async range<Name extends 'list' | 'log' | 'children' | 'schedules' | 'metrics'>(
    name: Name,
    args: QueryArgs<Name>,
  ): Promise<JobQueryResults[Name]> {
    const first = await this.query(name, args);
    const items: unknown[] = first.items;
    for (let { rest }: Page<unknown> = first; rest;) {
      const page: Page<unknown> = await this.query(name, { ...args, ...rest });
      for (const item of page.items) items.push(item);
      rest = page.rest;
    }
    return first;
  }

  /** Renews locks. It does not wait for the session's other calls, which a slow disk or a quota may delay. */
  renew(args: ChangeArgs<'renew'>): Promise<string[]> {
    return this.#lane.sendAlone('renew', args, true, 0) as Promise<string[]>;
  }

  /** Waits for a result other than null, without delaying the session's other calls. */
  wait<Name extends 'work' | 'events'>(
    name: Name,
    args: QueryArgs<Name>,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<JobQueryResults[Name]> {
    return this.#lane.sendAlone(name, args, false, waitMs, signal) as never;
  }

  /** Delivers the queue's messages to these queues. It reports an error instead of rejecting. */
  relay(receivers: readonly string[]): Promise<unknown> {
    return this.#track(this.#client.relay(this.#lane.owner.queue, receivers, this.#options.nowMs)).catch(
      this.#report,
    );
  }

  /** Resolves once the calls so far have their outcome, and their messages are delivered. */
  settled(): Promise<unknown> {
    return Promise.all([this.#lane.settled(), this.#secondLane?.settled()]).then(() =>
      Promise.allSettled(this.#relays),
    );
  }

  /** Waits at most this long for the calls so far, and then rejects all others with `error`. */
  async close(timeoutMs: number, error: Error): Promise<void> {
    if (timeoutMs > 0) await atMost(this.#client.cluster.runtime.timers, timeoutMs, this.settled());
    this.#lane.close(error);
    this.#secondLane?.close(error);
  }

  #laneFor(name: JobChange): CallLane {
    const first = this.#lane;
    const isBusier =
      name === 'finish' && first.size > Math.max(OVERLAP_CALLS_MIN, this.#secondLane?.size ?? 0);
    if (!isBusier || !first.hasOnly(INDEPENDENT_CALLS)) return first;
    this.#secondLane ??= this.#openLane();
    return this.#secondLane;
  }

  #track<T>(relay: Promise<T>): Promise<T> {
    const forget = () => this.#relays.delete(relay);
    this.#relays.add(relay);
    relay.then(forget, forget);
    return relay;
  }

  readonly #report = (error: unknown): undefined => {
    if (!this.#client.cluster.closed) this.#options.onError(asError(error));
  };
}
