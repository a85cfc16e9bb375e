/**
 * Finds idle transactional ids, both to expire them and to evict the oldest when a new id needs room.
 * Scanning or sorting a million ids at once would block the controller, so each pass runs in many short
 * steps.
 *
 * Using an id only makes it more recent. The oldest ids found by a pass therefore remain the oldest, except
 * for those used since.
 */

import type { MetadataImage } from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import { isOpen, type TransactionImage, weightOf } from '../../metadata/sections/transactions.ts';
import { shareOf } from '../../metadata/shares.ts';
import { KafkaError } from '../../protocol/errors.ts';
import { LimitError } from '../limit-errors.ts';
import type { TransactionLimits } from './limits.ts';

/** The ids scanned per step. A step takes a few milliseconds, and its removals fit in one metadata log entry. */
const IDS_PER_STEP = 5_000;
/** The number of eviction candidates that a pass keeps, for the cluster and for each principal. */
const CANDIDATES_MAX = 10_000;

type Removal = RecordOf<'RemoveTransaction'>;
/** A principal, or null for the whole cluster. */
type Scope = string | null;

interface Pass {
  readonly remaining: Iterator<TransactionImage>;
  readonly oldest: Map<Scope, EvictionCandidates>;
}

export class IdleIds {
  readonly #limits: TransactionLimits;
  #pass: Pass | undefined;
  /** The result of the last complete pass. */
  #oldest: ReadonlyMap<Scope, EvictionCandidates> = new Map();

  constructor(limits: TransactionLimits) {
    this.#limits = limits;
  }

  get isScanning(): boolean {
    return this.#pass !== undefined;
  }

  /** Continues the pass, or starts one. Returns the removals of the expired ids that this step came across. */
  step(image: MetadataImage, wallMs: number): Removal[] {
    const expiredBeforeMs = wallMs - this.#limits.transactionalIdExpirationMs;
    return this.#scan(image)
      .filter((seen) => seen.changedMs < expiredBeforeMs && isStillIdle(image, seen))
      .map(removalOf);
  }

  /**
   * Returns the removals that make room for a new id; none while it fits. A principal at its own limit only
   * evicts its own ids.
   * @throws LimitError when open transactions leave no room; a retriable KafkaError until a pass finds the oldest ids
   */
  makeRoom(image: MetadataImage, transactionalId: string, owner: string | null): Removal[] {
    const { transactionalIdShares: all, openTransactionShares: open } = image;
    const { transactionalIdsMax, transactionalIdsPerPrincipalMax } = this.#limits;
    const weight = weightOf(transactionalId);
    const isOverShare = owner !== null && shareOf(all, owner) + weight > transactionalIdsPerPrincipalMax;
    if (!isOverShare && all.total + weight <= transactionalIdsMax) return [];
    if (isOverShare && shareOf(open, owner) + weight > transactionalIdsPerPrincipalMax) {
      const problem = `${owner} has reached its limit of ${transactionalIdsPerPrincipalMax} transactional ids, and they have open transactions`;
      throw new LimitError('POLICY_VIOLATION', 'transactionalIdsPerPrincipalMax', problem);
    }
    if (!isOverShare && open.total + weight > transactionalIdsMax) {
      const problem = `the cluster has reached its limit of ${transactionalIdsMax} transactional ids, and they have open transactions`;
      throw new LimitError('POLICY_VIOLATION', 'transactionalIdsMax', problem);
    }
    // Evict only enough for this id, even if the limit was lowered far below the current count.
    const needed = Math.min(
      weight,
      Math.max(
        isOverShare ? shareOf(all, owner) + weight - transactionalIdsPerPrincipalMax : 0,
        all.total + weight - transactionalIdsMax,
      ),
    );
    const evict = () => this.#oldest.get(isOverShare ? owner : null)?.evict(image, needed);
    const known = evict();
    if (known) return known;
    // No candidates are left, so scan now. One step completes a pass unless there are thousands of ids.
    this.#scan(image);
    const found = evict();
    if (found) return found;
    throw new KafkaError('COORDINATOR_LOAD_IN_PROGRESS', 'looking for the longest-idle transactional id');
  }

  /** Takes one step of a pass. Returns the idle ids in it, as they were when the pass started. */
  #scan(image: MetadataImage): TransactionImage[] {
    this.#pass ??= { remaining: image.transactions.values(), oldest: new Map() };
    const { remaining, oldest } = this.#pass;
    const offer = (scope: Scope, transaction: TransactionImage) => {
      if (!oldest.has(scope)) oldest.set(scope, new EvictionCandidates());
      oldest.get(scope)?.offer(transaction);
    };
    const idle: TransactionImage[] = [];
    for (let weight = 0; weight < IDS_PER_STEP; ) {
      const { done, value: transaction } = remaining.next();
      if (done) {
        this.#oldest = oldest;
        this.#pass = undefined;
        break;
      }
      weight += weightOf(transaction.transactionalId);
      if (isOpen(transaction)) continue;
      idle.push(transaction);
      offer(null, transaction);
      if (transaction.owner !== null) offer(transaction.owner, transaction);
    }
    return idle;
  }
}

/** A bounded collection of the least recently used transactional ids. */
class EvictionCandidates {
  /** When sorted, the least recently used id is last. */
  #candidates: TransactionImage[] = [];
  #isSorted = true;
  #changedMsMax = Number.POSITIVE_INFINITY;

  offer(transaction: TransactionImage): void {
    if (transaction.changedMs >= this.#changedMsMax) return;
    this.#candidates.push(transaction);
    this.#isSorted = false;
    if (this.#candidates.length < 2 * CANDIDATES_MAX) return;
    this.#candidates = this.#sorted().slice(CANDIDATES_MAX);
    this.#changedMsMax = this.#candidates[0]?.changedMs ?? this.#changedMsMax;
  }

  /** Returns the removals of the oldest ids that add up to `weight`; undefined when too few are left. */
  evict(image: MetadataImage, weight: number): Removal[] | undefined {
    const candidates = this.#sorted();
    const removals: Removal[] = [];
    for (let freed = 0; freed < weight; ) {
      const oldest = candidates.pop();
      if (!oldest) return undefined;
      if (!isStillIdle(image, oldest)) continue;
      removals.push(removalOf(oldest));
      freed += weightOf(oldest.transactionalId);
    }
    return removals;
  }

  #sorted(): TransactionImage[] {
    if (!this.#isSorted) this.#candidates.sort((a, b) => b.changedMs - a.changedMs);
    this.#isSorted = true;
    return this.#candidates;
  }
}

function isStillIdle(image: MetadataImage, { transactionalId, changedMs }: TransactionImage): boolean {
  const current = image.transactions.get(transactionalId);
  return current?.changedMs === changedMs && !isOpen(current);
}

const removalOf = ({ transactionalId }: TransactionImage): Removal => ({
  type: 'RemoveTransaction',
  transactionalId,
});
