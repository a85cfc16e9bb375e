/** Lets a partition that is read to its end and has no new records adopt the event time of its peers. */

import { NEVER, type SourceClock } from '../topology/clocks.ts';
import type { Context } from './context.ts';
import { isRecoverable } from './failures.ts';
import type { GroupProgress, Signals } from './group-progress.ts';
import type { Input } from './input.ts';

/** A lookup that takes longer has met an outage, which may also have delayed the partition's producers. */
const LOOKUP_MS_MAX = 1_000;

interface Candidate {
  readonly input: Input;
  readonly clock: SourceClock;
  readonly time: number;
}

export class IdleInputs {
  readonly #context: Context;
  readonly #group: GroupProgress;
  readonly #signals: Signals;
  #isLookingUp = false;

  constructor(context: Context, group: GroupProgress, signals: Signals) {
    this.#context = context;
    this.#group = group;
    this.#signals = signals;
  }

  tick(inputs: readonly Input[]): void {
    const { cluster, settings } = this.#context;
    const wallMs = cluster.runtime.clock.wallMs();
    const candidates: Candidate[] = [];
    for (const input of inputs)
      for (const source of input.time?.sources ?? []) {
        if (!source || input.unpolled === undefined) continue;
        const { clock, peers } = source;
        clock.sample(wallMs, input.offset, input.endOffset, settings.idleTimeoutMs);
        if (input.lag !== 0 || !clock.isQuiet(wallMs, settings.idleTimeoutMs)) continue;
        if (!clock.isBehind(NEVER)) continue;
        const time = this.#group.settledOf(peers, input.partition);
        if (clock.isBehind(time)) candidates.push({ input, clock, time });
      }
    if (candidates.length > 0 && !this.#isLookingUp) void this.#confirm(candidates);
  }

  /** A lag of zero may be outdated, and it excludes open transactions, so the partition's leader has to confirm it. */
  async #confirm(candidates: readonly Candidate[]): Promise<void> {
    const { admin, cluster, settings } = this.#context;
    const { clock: time } = cluster.runtime;
    const startMs = time.monotonicMs();
    this.#isLookingUp = true;
    const ends = await admin
      .listOffsets(
        candidates.map(({ input }) => input),
        'latest',
      )
      .catch((error: unknown) => (isRecoverable(error) ? undefined : this.#signals.fail(error)));
    this.#isLookingUp = false;
    for (const [i, { input, clock, time: peersTime }] of candidates.entries()) {
      if (!ends || time.monotonicMs() - startMs > LOOKUP_MS_MAX) clock.activeAtMs = Math.floor(time.wallMs());
      else if (ends[i].offset <= input.offset && clock.isQuiet(time.wallMs(), settings.idleTimeoutMs))
        clock.follow(peersTime);
    }
    if (ends && candidates.some(({ clock, time }) => !clock.isBehind(time))) this.#signals.wake();
  }
}
