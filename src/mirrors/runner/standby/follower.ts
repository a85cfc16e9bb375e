/**
 * Makes the target of a mirror a standby. It takes cuts of the source while the records are copied ahead of them, and
 * stores the newest cut that all copies hold, together with its metadata.
 */

import { asError } from '../../../core/platform/as-error.ts';
import { InvariantError } from '../../../core/platform/assert.ts';
import type { Meter } from '../../../core/platform/ports.ts';
import { sleep } from '../../../core/platform/time/retry.ts';
import { CUT_NOTE, type MirrorsDescription } from '../../protocol/messages/mirror.ts';
import { MIRROR_METRICS } from '../metrics.ts';
import type { CopyContext, TopicCopy } from '../partition-copy.ts';
import type { Patterns } from '../topics.ts';
import { Copies } from './copies.ts';
import { CutStore } from './cut-store.ts';
import { NO_CUT, type SourceCut, takeCut } from './source-cuts.ts';

export interface StandbyOptions {
  /** The time for which the standby keeps the copy of a topic that the source has deleted. */
  readonly deleteDelayMs: number;
  /** The time for which the source keeps what the standby lacks, while no mirror process reaches it. */
  readonly holdMs: number;
}

export const STANDBY_DEFAULTS: StandbyOptions = { deleteDelayMs: 86_400_000, holdMs: 86_400_000 };

interface FollowerOptions extends StandbyOptions {
  readonly topics: Patterns;
  readonly groups: Patterns;
  readonly meter?: Meter | undefined;
  readonly signal: AbortSignal;
  /** The topics that are being copied, by name. */
  readonly running: ReadonlyMap<string, TopicCopy>;
}

const CUT_MS = 500;
/** The interval after a cut in which no partition has changed, and after a failure. */
const IDLE_CUT_MS = 1_000;
const POLL_MS = 50;
const PENDING_MAX = 32;
/** A cause is reported once no cut has been stored for this long. Shorter delays are routine. */
const QUIET_MS = 3_000;

export class Follower {
  readonly copies: Copies;
  readonly #context: CopyContext;
  readonly #options: FollowerOptions;
  readonly #store: CutStore;
  #newest = NO_CUT;
  /** The cuts that wait for their records, oldest first. */
  #pending: SourceCut[] = [];
  #storedMs: number;
  /** False while the standby is being promoted, and afterwards. */
  #isFollowing = false;
  readonly #busy = new Set<string>();
  /** The last failure of each step that is being retried. */
  readonly #failures = new Map<string, string>();
  #obstacle = '';
  #logged = new Set<string>();

  constructor(context: CopyContext, options: FollowerOptions) {
    this.#context = context;
    this.#options = options;
    this.copies = new Copies(context, options.running);
    this.#store = new CutStore(context);
    this.#storedMs = context.nowMs();
  }

  /** Describes what is not followed, and why the cut is old. */
  get notes(): string[] {
    const isLate = this.#isFollowing && this.#context.nowMs() - this.#storedMs > QUIET_MS;
    const cause =
      this.#failures.get('take') ?? this.#failures.get('store') ?? (this.#newest.problem || this.#obstacle);
    const lasting = [...this.copies.notes, ...this.#newest.notes, ...this.#store.notes.values()];
    const unreported = this.#failures.get('report');
    return [
      ...(isLate && cause !== '' ? [CUT_NOTE + cause] : []),
      ...lasting,
      ...(unreported === undefined ? [] : [`the report of the cut to the source: ${unreported}`]),
    ];
  }

  /** Learns the state of the target from a heartbeat. */
  update({ topics, standbys }: MirrorsDescription): void {
    this.copies.update(topics);
    this.#isFollowing = standbys?.[0]?.isSealed === false;
    // The cause of a lasting delay varies, so only its first one is logged.
    const notes = new Map(this.notes.map((what) => [what.startsWith(CUT_NOTE) ? CUT_NOTE : what, what]));
    for (const [key, what] of notes)
      if (!this.#logged.has(key)) this.#context.logger.warn({ what }, 'Not copied');
    if (this.#logged.has(CUT_NOTE) && !notes.has(CUT_NOTE) && this.#isFollowing)
      this.#context.logger.info({}, 'The standby holds a recent cut');
    this.#logged = new Set(notes.keys());
  }

  /** Takes cuts until the signal is aborted. It rejects only if an invariant is violated. */
  async run(): Promise<void> {
    const { clock, timers } = this.#context.source.runtime;
    const { signal } = this.#options;
    while (!signal.aborted) {
      const startMs = clock.monotonicMs();
      const before = this.#newest.positions;
      if (this.#isFollowing) await this.#attempt('take', () => this.#take());
      void this.#attempt('store', () => this.#storePending());
      const intervalMs = this.#newest.positions === before ? IDLE_CUT_MS : CUT_MS;
      await sleep(timers, Math.max(POLL_MS, startMs + intervalMs - clock.monotonicMs()), signal);
    }
  }

  /** Runs a step unless it is running already. The next cut repeats one that has failed. */
  async #attempt(step: string, work: () => Promise<void>): Promise<void> {
    if (this.#busy.has(step)) return;
    this.#busy.add(step);
    try {
      await work();
      this.#failures.delete(step);
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      this.#failures.set(step, asError(error).message);
      this.#options.meter?.counter(MIRROR_METRICS.failedCutSteps, this.#context.mirror, step).add();
    } finally {
      this.#busy.delete(step);
    }
  }

  async #take(): Promise<void> {
    const { source, target, mirror: name, nowMs, report } = this.#context;
    const { topics: topicPatterns, groups: groupPatterns, holdMs, meter } = this.#options;
    const request = { name, targetClusterId: target.clusterId, holdMs, topicPatterns, groupPatterns };
    const { cut, change } = await takeCut(source, request, this.#newest, nowMs());
    this.#newest = cut;
    if (change.isFull) this.#store.forgetReport();
    this.#pending = this.#pending.filter(
      (each) => !change.positions.some((later) => this.copies.isOvertaken(each, later)),
    );
    // The oldest cut stays, so that a copy which lags reaches one.
    if (this.#pending.length >= PENDING_MAX)
      this.#pending = this.#pending.filter((_, index) => index % 2 === 0);
    if (cut.problem === '') this.#pending.push(cut);
    else meter?.counter(MIRROR_METRICS.failedCutSteps, name, 'take').add();
    if (!(await this.copies.create(cut.topics))) return;
    await Promise.all([source.refresh(), target.refresh()]);
    await report();
  }

  async #storePending(): Promise<void> {
    const { target, nowMs, report } = this.#context;
    const { signal } = this.#options;
    while (this.#isFollowing && this.#pending.length > 0 && !signal.aborted) {
      const found = this.#newestHeld();
      if (!found) {
        await sleep(target.runtime.timers, POLL_MS);
        continue;
      }
      const { cut, pairs } = found;
      const deleted = this.copies.deletedIn(cut);
      const held = await this.#store.store(cut, pairs, deleted);
      this.#storedMs = nowMs();
      this.#obstacle = '';
      this.#failures.delete('store');
      this.#pending = this.#pending.filter(({ sequence }) => sequence > cut.sequence);
      void this.#attempt('report', () => this.#store.report(held));
      void this.#attempt('trim', () => this.#store.trim(held));
      if (deleted.length > 0) await report();
    }
  }

  #newestHeld() {
    for (const cut of this.#pending.toReversed()) {
      const pairs = this.copies.pairsIn(cut);
      if (typeof pairs !== 'string') return { cut, pairs };
      if (cut === this.#pending.at(-1)) this.#obstacle = pairs;
    }
    return undefined;
  }
}
