/**
 * The pure core of claimable jobs. It validates calls, runs them on the store, and remembers the results of each
 * session's last batch, so that a retry has no second effect. The shell must append `store.takeRecords()` as one batch.
 */

import * as z from 'zod';
import { KafkaError } from '../../../protocol/errors.ts';
import {
  type CallFailure,
  type Claimed,
  JOB_CHANGES,
  JOB_QUERIES,
  type JobChange,
  type JobQuery,
  type QueryArgs,
} from '../../../protocol/job-calls.ts';
import {
  type CallBatch,
  CLAIMABLE_TOKEN_PREFIX,
  type EncodedCall,
  FAILURE_MARK,
} from '../../../protocol/messages/job-calls.ts';
import { parseJson } from '../job-format.ts';
import type { LoadSteps } from '../load-steps.ts';
import { CHANGES, type CheckQueue } from './changes.ts';
import { type ClaimRules, ClaimStore, JobConflict, type LoadedClaims } from './claim-store.ts';
import { settle } from './flows.ts';
import { QUERIES, type StoreQuery } from './queries.ts';
import { removeJob } from './removal.ts';
import { StoredMap, type StoredMaps } from './stored-maps.ts';

/** A session is forgotten after this long without a batch. Its client must have given up or succeeded by then. */
const SESSION_MS = 600_000;
/** The number of entries of each kind that one tick examines. */
const SWEPT_MAX = 10_000;
/** The cost of a call besides its texts. */
const CALL_COST = 200;
/** Even if memory is short, readers must get the chance to see an event. */
const EVENTS_KEPT_MIN = 500;

/** A claimed job is remembered as its id and lock, because its content is stored already. */
const session = z.object({
  sequence: z.number(),
  atMs: z.number(),
  results: z.array(z.union([z.string(), z.tuple([z.string(), z.string().nullable()])])),
});
type Remembered = z.infer<typeof session>['results'][number];

export type ParsedQuery = { [Name in JobQuery]: { name: Name; args: QueryArgs<Name> } }[JobQuery];

/** @throws KafkaError */
function argsOf(schemas: Readonly<Record<string, z.ZodType>>, { name, args }: EncodedCall): never {
  const schema = Object.hasOwn(schemas, name) ? schemas[name] : undefined;
  if (!schema) throw new KafkaError('INVALID_REQUEST', `the job call ${JSON.stringify(name)} is unknown`);
  const { data, error } = schema.safeParse(parseJson(args));
  const [issue] = error?.issues ?? [];
  if (issue) throw new KafkaError('INVALID_RECORD', `${name}: ${issue.path.join('.')}: ${issue.message}`);
  return data as never;
}

/** @throws KafkaError */
export const parseQuery = (call: EncodedCall): ParsedQuery =>
  ({ name: call.name, args: argsOf(JOB_QUERIES, call) }) as ParsedQuery;

/** Returns the result of a call that has failed. Any other error is a bug. */
export function failureText(error: unknown): string {
  if (!(error instanceof JobConflict || error instanceof KafkaError)) throw error;
  const failure: CallFailure = error instanceof JobConflict ? error.reason : [error.errorCode, error.message];
  return FAILURE_MARK + JSON.stringify(failure);
}

export class ClaimTable {
  readonly store: ClaimStore;
  readonly #sessions: StoredMap<z.infer<typeof session>>;
  readonly #onRejected: (error: KafkaError) => void;
  /** No session expires before this time, because its client may have been waiting for a new owner. */
  #keptUntilMs: number;
  #deduplications: ReturnType<ClaimStore['deduplications']['entries']> | undefined;
  #logs: Iterator<string> | undefined;

  constructor(rules: ClaimRules, maps: StoredMaps, onRejected: (error: KafkaError) => void) {
    this.store = new ClaimStore(rules, maps);
    this.#sessions = new StoredMap(maps, 'session', session);
    this.#onRejected = onRejected;
    this.#keptUntilMs = rules.nowMs() + SESSION_MS;
  }

  /** The table must not be used before the last step. */
  *load(loaded: LoadedClaims): LoadSteps {
    yield* this.store.load(loaded);
    yield* this.#sessions.load();
  }

  /** Runs the first calls of a batch, for as long as the request has not cost enough, and returns their results. */
  change({ session: id, sequence, calls }: CallBatch, checkQueue: CheckQueue): string[] {
    const { store } = this;
    const last = id === '' ? undefined : this.#sessions.get(id);
    if (last && sequence <= last.sequence)
      return sequence === last.sequence ? this.#repeat(last.results) : [];
    const results: string[] = [];
    const remembered: Remembered[] = [];
    for (const call of calls) {
      if (store.isSpent) break;
      const { text, claimed } = this.#change(call, checkQueue);
      store.maps.cost += CALL_COST + text.length;
      results.push(text);
      remembered.push(claimed ?? text);
    }
    if (id === '' || results.length === 0) return results;
    const entry = { sequence, atMs: store.rules.nowMs(), results: remembered };
    // Without an effect, the batch may run again after a failover.
    if (store.hasChanges) this.#sessions.set(id, entry);
    else this.#sessions.remember(id, entry, 0);
    return results;
  }

  query<Name extends StoreQuery>(name: Name, args: QueryArgs<Name>): ReturnType<(typeof QUERIES)[Name]> {
    return QUERIES[name](this.store, args) as never;
  }

  /** Gives every lock and session its whole time again, after their clients could not be served. */
  onOutage(): void {
    const { lists, rules } = this.store;
    for (const job of lists.running.walk())
      job.lockedUntilMs = Math.max(job.lockedUntilMs, rules.monotonicMs() + job.lockMs);
    this.#keptUntilMs = rules.nowMs() + SESSION_MS;
  }

  /** Deletes what has expired: sessions, delivered messages, deduplication ids, and the logs of other tracked jobs. */
  sweep(): void {
    const { rules, deduplications, logs, outbox } = this.store;
    const nowMs = rules.nowMs();
    this.store.maps.cost = 0;
    outbox.expire();
    for (const [id, { atMs }] of this.#sessions.entries()) {
      if (Math.max(atMs + SESSION_MS, this.#keptUntilMs) > nowMs || this.store.isSpent) break;
      this.#sessions.delete(id);
    }
    this.#deduplications = resume(this.#deduplications ?? deduplications.entries(), ([id, { untilMs }]) => {
      if ((untilMs ?? Number.NaN) <= nowMs) deduplications.delete(id);
    });
    this.#logs = resume(this.#logs ?? logs.tokens(), (token) => {
      if (token.startsWith(CLAIMABLE_TOKEN_PREFIX) || rules.tracked.byToken(token)) return;
      // The next pass visits the token again.
      if (!this.store.isSpent) logs.trim(token, 0);
    });
  }

  /** Frees memory by deleting the oldest completed jobs or else events, and returns their number. */
  evict(countMax: number): number {
    const { store } = this;
    const { completed } = store.lists;
    if (completed.size === 0) return store.events.trim(Math.max(EVENTS_KEPT_MIN, store.events.count / 2));
    store.maps.cost = 0;
    let count = 0;
    for (let job = completed.first; job && count < countMax && !store.isSpent; job = completed.first, count++)
      removeJob(store, job, { isExpiry: true });
    return count;
  }

  #change(call: EncodedCall, checkQueue: CheckQueue): { text: string; claimed?: Remembered | undefined } {
    const { store } = this;
    store.callMs = call.nowMs;
    try {
      const args = argsOf(JOB_CHANGES, call);
      const result = CHANGES[call.name as JobChange](store, args, checkQueue) ?? null;
      const id = (result as Claimed | null)?.job?.id;
      return { text: JSON.stringify(result), claimed: id ? [id, store.get(id)?.lock ?? null] : undefined };
    } catch (error) {
      if (error instanceof KafkaError) this.#onRejected(error);
      return { text: failureText(error) };
    } finally {
      settle(store);
    }
  }

  /** A job that has lost its lock meanwhile is not handed out again. Its holder gets a whole lock time. */
  #repeat(results: readonly Remembered[]): string[] {
    const { store } = this;
    for (const to of store.outbox.receivers(false)) store.outbox.touched.add(to);
    return results.map((result) => {
      if (typeof result === 'string') return result;
      const job = store.get(result[0]);
      if (job?.state !== 'running' || job.lock !== (result[1] ?? undefined)) return '{}';
      job.lockedUntilMs = store.rules.monotonicMs() + job.lockMs;
      return JSON.stringify({ job: job.view });
    });
  }
}

/** Visits the next items of an iterator, and returns it unless it has ended. */
function resume<Item, Items extends Iterator<Item>>(
  items: Items & Iterator<Item>,
  visit: (item: Item) => void,
): Items | undefined {
  for (let count = 0; count < SWEPT_MAX; count++) {
    const { done, value } = items.next();
    if (done) return undefined;
    visit(value);
  }
  return items;
}
