/**
 * The shell around a `ClaimTable`: it runs the calls of requests, responds once what they have done or seen is durable,
 * and keeps the calls that wait for a job or an event.
 */

import type { Clock } from '../../../core/platform/ports.ts';
import type { Deadline, Deadlines } from '../../../core/platform/time/deadlines.ts';
import type { ResponseOf } from '../../../core/protocol/api.ts';
import type { JobQueryResults, QueryArgs } from '../../protocol/job-calls.ts';
import {
  type CallBatch,
  type EncodedCall,
  IDLE_WAIT_MS_MAX,
  type RunJobCalls,
} from '../../protocol/messages/job-calls.ts';
import { loadCron } from '../../scheduler/cron.ts';
import type { RecordContent } from '../../scheduler/routing.ts';
import type { JobHost } from '../host.ts';
import type { CheckQueue } from './changes.ts';
import { type ClaimTable, failureText, parseQuery } from './claim-table.ts';
import type { ParsedQuery } from './overtaking.ts';
import { SharedLimits } from './shared-limits.ts';

/** A client that has not attended for this long is no longer listed. */
const CLIENT_MS = 15_000;
const CLIENTS_MAX = 10_000;
const QUERY_BYTES = 4 * 2 ** 20;

/** The status topic, as its leader holds it. */
export interface ClaimHost {
  /** @throws KafkaError unless this node leads */
  checkLeading(): void;
  /** @throws KafkaError unless this node can append now */
  checkWritable(): void;
  /** Appends the records as one batch, and resolves once they and everything before them are durable. */
  commit(records: RecordContent[]): Promise<void>;
}

interface Waiter {
  readonly query: ParsedQuery;
  readonly deadline: Deadline;
  /** False for a caller that may only read. It must not use up the wake-up for a job. */
  readonly mayClaim: boolean;
  resolve(): void;
}

export class ClaimService {
  readonly table: ClaimTable;
  readonly #log: ClaimHost;
  readonly #clock: Clock;
  readonly #deadlines: Deadlines;
  readonly #limits: SharedLimits;
  readonly #untilCascaded: () => Promise<void>;
  readonly #waiters = new Set<Waiter>();
  /** Those that have attended last come last. */
  readonly #clients = new Map<string, { name: string; isWorker: boolean; atMs: number }>();
  /** The number of waiters that only a claimable job or a message concerns. */
  #claimWaits = 0;
  #hasCron = false;

  constructor(
    table: ClaimTable,
    log: ClaimHost,
    host: JobHost,
    leaderEpoch: number,
    deadlines: Deadlines,
    untilCascaded: () => Promise<void>,
  ) {
    this.#untilCascaded = untilCascaded;
    this.table = table;
    this.#log = log;
    this.#clock = host.clock;
    this.#limits = new SharedLimits(host, table.store, leaderEpoch, deadlines);
    table.store.others = this.#limits;
    this.#deadlines = deadlines;
  }

  get workerCount(): number {
    return this.#present().filter(([, { isWorker }]) => isWorker).length;
  }

  /** @throws KafkaError if the outcome is unknown */
  async change(
    batches: readonly CallBatch[],
    checkQueue: CheckQueue,
  ): Promise<ResponseOf<typeof RunJobCalls>> {
    const { store } = this.table;
    if (!this.#hasCron && store.schedules.size > 0) {
      await loadCron();
      this.#hasCron = true;
    }
    const mustWait = () => !onlyRenews(batches) && batches.every((batch) => this.table.mustWait(batch));
    while (mustWait()) await this.#untilCascaded();
    this.#log.checkWritable();
    const granted = this.#limits.before(batches);
    if (granted) {
      await granted;
      while (mustWait()) await this.#untilCascaded();
      this.#log.checkWritable();
    }
    store.maps.cost = 0;
    store.outbox.touched.clear();
    let hasCascade = false;
    // A batch without results is resent. So the sessions that share a request do not wait for each other's cascades.
    const results = batches.map((batch) => {
      if (!onlyRenews([batch]) && this.table.mustWait(batch)) return { results: [] };
      const { saves } = store.cascades;
      const own = this.table.change(batch, checkQueue);
      if (store.cascades.saves === saves) return { results: own };
      if (batches.length > 1 && batch.session !== '') return { results: [] };
      hasCascade = true;
      return { results: own };
    });
    const outboxes = [...store.outbox.touched];
    const published = this.#limits.after(batches);
    const committed = this.#log.commit(store.takeRecords());
    // A wake-up is only a hint, so it need not wait for the disk.
    try {
      this.wake();
    } finally {
      await committed;
    }
    if (published) await published;
    if (!hasCascade) return { batches: results, outboxes };
    await this.#untilCascaded();
    return { batches: results, outboxes: store.outbox.receivers(false) };
  }

  /** `onWait` gets a function that ends the wait early. */
  async query(
    calls: readonly EncodedCall[],
    waitMs: number,
    onWait: (end: () => void) => void,
    mayClaim = true,
  ): Promise<string[]> {
    const { maps } = this.table.store;
    while (!calls.every((call) => this.table.mayRead(call))) await this.#untilCascaded();
    const results: string[] = [];
    let query: ParsedQuery | undefined;
    maps.cost = 0;
    for (const call of calls) {
      if (maps.cost > QUERY_BYTES) break;
      try {
        query = parseQuery(call);
        results.push(JSON.stringify(this.#read(query)));
      } catch (error) {
        results.push(failureText(error));
      }
      maps.cost += results.at(-1)?.length ?? 0;
    }
    if (query && waitMs > 0 && results.length === 1 && results[0] === 'null') {
      if (!this.#owesUpkeep(query))
        await this.#wait(query, Math.min(waitMs, IDLE_WAIT_MS_MAX), onWait, mayClaim);
      results[0] = JSON.stringify(this.#read(query) ?? this.#upkeepResult(query));
    }
    if (query?.name !== 'work' || calls.length > 1) await this.#log.commit([]);
    return results;
  }

  /** Ends the waits that have a result. Only as many workers are woken as there are jobs for them. */
  wake(): void {
    this.#limits.update();
    let jobs = this.table.store.lists.waiting.size;
    const { events, lists } = this.table.store;
    if (this.#waiters.size === 0) return;
    if (this.#waiters.size === this.#claimWaits && jobs + lists.delayed.size === 0 && this.#isIdle) return;
    for (const waiter of this.#waiters) {
      const { name, args } = waiter.query;
      const work = name === 'work' && this.table.query(name, args);
      const isReady = work
        ? work.dueAt !== 0 || work.hasPlainJobs || !waiter.mayClaim || jobs-- > 0
        : name === 'events' && events.lastId > (args.after ?? 0);
      if (isReady || this.#owesUpkeep(waiter.query)) this.#end(waiter);
    }
  }

  close(): void {
    this.#limits.close();
    for (const waiter of this.#waiters) this.#end(waiter);
  }

  #read({ name, args }: ParsedQuery): unknown {
    if (name === 'attend') return this.#attend(args);
    if (name === 'clients') return this.#present().map(([client, { name }]) => ({ client, name }));
    return this.table.query(name, args);
  }

  get #isIdle(): boolean {
    const { lists, outbox } = this.table.store;
    return lists.running.size === 0 && outbox.receivers(false).length === 0;
  }

  /** True if a worker has suspended its periodic checks, and must resume them. */
  #owesUpkeep({ name, args }: ParsedQuery): boolean {
    return name === 'work' && args.upkeep?.isIdle === true && !this.#isIdle;
  }

  /** Only the end of a wait reports an idle queue, so jobs that come and go wake each worker once per wait at most. */
  #upkeepResult({ name, args }: ParsedQuery): JobQueryResults['work'] {
    return name === 'work' && args.upkeep
      ? { dueAt: args.dueAt, hasPlainJobs: false, isIdle: this.#isIdle }
      : null;
  }

  #attendFor({ query: { name, args } }: Waiter): void {
    if (name === 'work' && args.upkeep) this.#attend({ client: args.client, name: args.upkeep.name });
  }

  #attend({ client, name, isWorker = false }: QueryArgs<'attend'>): string[] {
    if (name === undefined)
      for (const waiter of this.#waiters)
        if (waiter.query.name === 'work' && waiter.query.args.client === client) this.#end(waiter);
    this.#clients.delete(client);
    if (name === undefined) return [];
    this.#clients.set(client, { name, isWorker, atMs: this.#clock.monotonicMs() });
    for (const [oldest, { atMs }] of this.#clients) {
      if (this.#clients.size <= CLIENTS_MAX && atMs + CLIENT_MS > this.#clock.monotonicMs()) break;
      this.#clients.delete(oldest);
    }
    return this.table.store.outbox.receivers(true);
  }

  #present() {
    for (const waiter of this.#waiters) this.#attendFor(waiter);
    return [...this.#clients].filter(([, { atMs }]) => atMs + CLIENT_MS > this.#clock.monotonicMs());
  }

  async #wait(
    query: ParsedQuery,
    waitMs: number,
    onWait: (end: () => void) => void,
    mayClaim: boolean,
  ): Promise<void> {
    await new Promise<void>((resolve) => {
      const end = () => this.#end(waiter);
      const waiter: Waiter = { query, mayClaim, resolve, deadline: this.#deadlines.set(waitMs, end) };
      this.#waiters.add(waiter);
      if (isClaimWait(query)) this.#claimWaits++;
      onWait(end);
    });
    this.#log.checkLeading();
  }

  #end(waiter: Waiter): void {
    if (this.#waiters.has(waiter) && isClaimWait(waiter.query)) this.#claimWaits--;
    // The client stays listed until its next wait arrives.
    if (this.#waiters.delete(waiter)) this.#attendFor(waiter);
    this.#deadlines.cancel(waiter.deadline);
    waiter.resolve();
  }
}

const isClaimWait = ({ name, args }: ParsedQuery): boolean => name === 'work' && args.knowsPlainJobs === true;

/** Such a request never waits for a cascade, because its worker would give up the jobs that it runs. */
export const onlyRenews = (batches: readonly CallBatch[]): boolean =>
  batches.every(({ calls }) => calls.length === 1 && calls[0]?.name === 'renew');
