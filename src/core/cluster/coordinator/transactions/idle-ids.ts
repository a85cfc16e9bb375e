/**
 * Finds idle transactional ids, both to expire them and to evict the least recently used when a new id would
 * exceed a limit. Scanning or sorting a million ids at once would block the controller, so each scan runs in
 * many short steps.
 *
 * The result of a scan stays valid: apart from ids that have been used since, the least recently used ids
 * that it found are still the least recently used.
 */

import { asStored } from '../../../platform/time/stored-dates.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import { isOpen, type TransactionImage, weightOf } from '../../metadata/sections/transactions.ts';
import { shareOf } from '../../metadata/shares.ts';
import { LimitError } from '../limit-errors.ts';
import type { TransactionLimits } from './limits.ts';

/**
 * The number of transactional ids that one step of the scan for idle ids checks. A step takes a few
 * milliseconds, and its removals fit in one metadata log entry.
 */
const IDS_PER_STEP = 5_000;
/**
 * The number of least recently used transactional ids that a scan keeps as eviction candidates, for the
 * cluster and for each principal.
 */
const CANDIDATES_MAX = 10_000;

type Removal = RecordOf<'RemoveTransaction'>;
/** The scope of a limit on transactional ids: a principal's name, or null for the whole cluster. */
type Scope = string | null;

interface Pass {
  readonly remaining: Iterator<TransactionImage>;
  readonly oldest: Map<Scope, EvictionCandidates>;
}

export class IdleIds {
  readonly #limits: TransactionLimits;
  #pass: Pass | undefined;
  /**
   * The least recently used transactional ids found by the last complete scan, per principal and
   * cluster-wide.
   */
  #oldest: ReadonlyMap<Scope, EvictionCandidates> = new Map();

  constructor(limits: TransactionLimits) {
    this.#limits = limits;
  }

  get isScanning(): boolean {
    return this.#pass !== undefined;
  }

  /**
   * Scans the next batch of transactional ids, and returns the records that remove the expired ones among
   * them.
   */
  step(image: MetadataImage, wallMs: number, dateOf = asStored): Removal[] {
    const expiredBeforeMs = wallMs - this.#limits.transactionalIdExpirationMs;
    return this.#scan(image)
      .filter((seen) => dateOf(seen, seen.changedMs) < expiredBeforeMs && isStillIdle(image, seen))
      .map(removalOf);
  }

  /**
   * Returns the records that evict idle transactional ids to make room for a new id, or an empty list if no
   * limit is reached. A principal at its own limit evicts only its own ids.
   * @throws LimitError if open transactions leave no room, or a retriable KafkaError while the scan for idle
   * ids is still running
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
    // Evict only enough ids to fit the new one, even if the limit was lowered far below the current count.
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
    // The last scan's list of idle transactional ids is used up, so run one step of a scan now. That step
    // finishes the scan unless there are thousands of ids, in which case the client gets a retriable error.
    this.#scan(image);
    const found = evict();
    if (found) return found;
    throw new KafkaError('COORDINATOR_LOAD_IN_PROGRESS', 'looking for the longest-idle transactional id');
  }

  /**
   * Scans the next batch of transactional ids, starting a new scan if none is running. Returns the ids in the
   * batch that were idle when the scan started.
   */
  #scan(image: MetadataImage): TransactionImage[] {
    this.#pass ??= { remaining: image.transactions.values(), oldest: new Map() };
    const { remaining, oldest } = this.#pass;
    const offer = (scope: Scope, transaction: TransactionImage) => {
      if (!oldest.has(scope)) oldest.set(scope, new EvictionCandidates());
      oldest.get(scope)?.offer(transaction);
    };
    const idle: TransactionImage[] = [];
    for (let weight = 0; weight < IDS_PER_STEP;) {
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
  /** The transactional ids that may be evicted. After sorting, the least recently used id is last. */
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

  /**
   * Returns the records that remove the least recently used ids, enough to free `weight` units of the limit
   * on transactional ids (see `weightOf`). Returns undefined if too few candidates are left.
   */
  evict(image: MetadataImage, weight: number): Removal[] | undefined {
    const candidates = this.#sorted();
    const removals: Removal[] = [];
    for (let freed = 0; freed < weight;) {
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
