/**
 * The pure core of claimable jobs. It validates calls, runs them on the store, and remembers the results of each
 * session's last batch, so that a retry has no second effect. The shell must append `store.takeRecords()` as one batch.
 */

import * as z from 'zod';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import {
  type CallFailure,
  type Claimed,
  JOB_CHANGES,
  JOB_QUERIES,
  type JobChange,
  type QueryArgs,
} from '../../protocol/job-calls.ts';
import { type CallBatch, type EncodedCall, FAILURE_MARK } from '../../protocol/messages/job-calls.ts';
import { END } from '../../trees/keys.ts';
import { StoreClosedError } from '../../trees/page-file.ts';
import type { Trees } from '../../trees/tree-store.ts';
import { parseJson } from '../job-format.ts';
import { CHANGES, type CheckQueue } from './changes.ts';
import { type ClaimRules, ClaimStore, JobConflict, STAMPS_PER_MS } from './claim-store.ts';
import { settle } from './flows.ts';
import { mayOvertake, type ParsedChange, type ParsedQuery, seesCascades } from './overtaking.ts';
import { QUERIES, type StoreQuery } from './queries.ts';
import { StoredMap } from './stored-maps.ts';

/** A session is forgotten after this long without a batch. Its client must have given up or succeeded by then. */
const SESSION_MS = 600_000;
/** The cost of a call besides its texts. */
const CALL_COST = 200;

/** A claimed job is remembered as its id and lock, because its content is stored already. */
const session = z.object({
  sequence: z.number(),
  atMs: z.number(),
  results: z.array(z.union([z.string(), z.tuple([z.string(), z.string().nullable()])])),
});
type Remembered = z.infer<typeof session>['results'][number];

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

/** Returns the result of a call that has failed. Any other error fails the whole request. */
export function failureText(error: unknown): string {
  if (error instanceof StoreClosedError || !(error instanceof JobConflict || error instanceof KafkaError))
    throw error;
  const failure: CallFailure = error instanceof JobConflict ? error.reason : [error.errorCode, error.message];
  return FAILURE_MARK + JSON.stringify(failure);
}

export class ClaimTable {
  readonly store: ClaimStore;
  readonly #sessions: StoredMap<z.infer<typeof session>>;
  readonly #onRejected: (error: KafkaError) => void;
  /** No session expires before this time, because its client may have been waiting for a new owner. */
  #keptUntilMs = 0;

  constructor(trees: Trees, rules: ClaimRules, onRejected: (error: KafkaError) => void) {
    this.store = new ClaimStore(trees, rules);
    this.#sessions = new StoredMap(this.store.maps, 'session', session, {
      orderOf: (_, { atMs }) => [atMs],
    });
    this.#onRejected = onRejected;
  }

  /** Call it once the store reflects the whole log, and no job is cached. */
  takeOver(): void {
    this.store.takeOver();
    this.onOutage();
  }

  /** True if a batch cannot begin before the stored cascades end. A retry may be that of the batch which has left them. */
  mustWait({ session: id, sequence, calls: [call] }: CallBatch): boolean {
    if (!this.store.cascades.isPending || !call) return false;
    return sequence === this.#sessions.get(id)?.sequence || !this.#mayRun(call);
  }

  /** False if a query could see a part of a stored cascade's effect. */
  mayRead(call: EncodedCall): boolean {
    return this.#passesCascades(() => !seesCascades(this.store, parseQuery(call)));
  }

  /** Runs the first calls of a batch, for as long as the request has not cost enough, and returns their results. */
  change({ session: id, sequence, calls }: CallBatch, checkQueue: CheckQueue): string[] {
    const { store } = this;
    const last = id === '' ? undefined : this.#sessions.get(id);
    if (last && sequence <= last.sequence)
      return sequence === last.sequence ? this.#repeat(last.results) : [];
    const results: string[] = [];
    const remembered: Remembered[] = [];
    const { saves } = store.cascades;
    for (const call of calls) {
      // The later calls of a session must see the whole effect of its removal.
      if (store.isSpent || store.cascades.saves > saves || !this.#mayRun(call)) break;
      const { text, claimed } = this.#change(call, checkQueue);
      store.maps.cost += CALL_COST + text.length;
      results.push(text);
      remembered.push(claimed ?? text);
    }
    if (id === '' || results.length === 0) return results;
    const entry = { sequence, atMs: store.rules.nowMs(), results: remembered };
    // Without an effect, the batch may run again after a failover.
    if (store.hasChanges) this.#sessions.set(id, entry);
    else this.#sessions.remember(id, entry);
    return results;
  }

  /** Runs the next slice of the stored cascades. */
  continueCascade(): void {
    const { store } = this;
    store.maps.cost = 0;
    store.callMs = store.rules.nowMs() - store.rules.advanceMs();
    settle(store, true);
  }

  query<Name extends StoreQuery>(name: Name, args: QueryArgs<Name>): ReturnType<(typeof QUERIES)[Name]> {
    return QUERIES[name](this.store, args) as never;
  }

  /** Gives every lock and session its whole time again, after their clients could not be served. */
  onOutage(): void {
    this.store.extendLocks();
    this.#keptUntilMs = this.store.rules.nowMs() + SESSION_MS;
  }

  /**
   * Deletes expired sessions, messages and deduplication ids, and what removed jobs have left. Returns true if more may be due.
   * @param erasedBeforeMs also deletes earlier events, which have the ids and results of removed jobs
   */
  sweep(erasedBeforeMs?: number, nowMs = this.store.rules.nowMs()): boolean {
    const { store } = this;
    const expire = (map: Pick<StoredMap<unknown>, 'keys' | 'delete'>, untilMs: number) => {
      for (const key of map.keys([], [untilMs, END])) {
        if (store.isSpent) return;
        map.delete(key);
      }
    };
    store.maps.cost = 0;
    store.outbox.expire(() => store.isSpent);
    if (this.#keptUntilMs <= nowMs) expire(this.#sessions, nowMs - SESSION_MS);
    expire(store.deduplications, nowMs);
    if (erasedBeforeMs !== undefined)
      store.events.expire(STAMPS_PER_MS * erasedBeforeMs, () => store.isSpent);
    return store.sweep() || store.isSpent;
  }

  #mayRun(call: EncodedCall): boolean {
    return this.#passesCascades(() =>
      mayOvertake(this.store, { name: call.name, args: argsOf(JOB_CHANGES, call) } as ParsedChange),
    );
  }

  #passesCascades(decide: () => boolean): boolean {
    if (!this.store.cascades.isPending) return true;
    try {
      return decide();
    } catch (error) {
      // An invalid call fails without an effect.
      if (error instanceof KafkaError && !(error instanceof StoreClosedError)) return true;
      throw error;
    }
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
      const text = failureText(error);
      if (error instanceof KafkaError) this.#onRejected(error);
      return { text };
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
      return JSON.stringify({ job: store.viewOf(job) });
    });
  }
}
