/** The age and the gauges of the jobs that no partition counts. They appear as a share partition named after the status topic. */

import type { Meter, Sample } from '../../../core/platform/ports.ts';
import { statusTopicOf } from '../../protocol/job-tracking.ts';
import { SHARE_METRICS } from '../../share/metrics.ts';
import { MOVE_METRICS } from '../../share/move-metrics.ts';
import { OutcomeRates } from '../../share/outcome-rates.ts';
import type { AttemptOutcome, ClaimStore, Outcomes } from './claim-store.ts';
import { firstDueAt } from './waiting.ts';

/** The number of priorities that are examined. The lowest come first, because those starve. */
const RANKS_MAX = 32;

/** Returns the time for which the oldest running, waiting or overdue job has been ready to run, or -1. */
export function oldestAgeMs(store: ClaimStore): number {
  const { waiting, running } = store.lists;
  const nowMs = store.rules.nowMs() - store.rules.advanceMs();
  const candidates = [...running.slice(0, 1), ...waiting.slice(0, 1)];
  for (let [end, ranks] = [waiting.size, 0]; end > 0 && ranks < RANKS_MAX; ranks++) {
    const rank = waiting.slice(end - 1, end)[0]?.rank ?? 0;
    // A rank grows at both ends from the order 0, so its oldest job is next to that.
    const middle = waiting.countBefore(rank, 0);
    candidates.push(...waiting.slice(Math.max(0, middle - 1), middle + 1));
    end = waiting.countBefore(rank);
  }
  const times = candidates.map(({ id }) => store.require(id)).map((job) => job.enteredAt ?? job.addedAt);
  // Only the claim of a worker moves a due job.
  const dueAt = firstDueAt(store);
  if (dueAt !== undefined && dueAt <= nowMs) times.push(dueAt);
  return times.length === 0 ? -1 : Math.round(nowMs - Math.max(0, Math.min(nowMs, ...times)));
}

/** `held` is the number of other tracked jobs that wait without a ticket. */
export function sampleBacklog(store: ClaimStore, held: number, sample: Sample): void {
  const { queue } = store.rules;
  const topic = statusTopicOf(queue);
  sample(SHARE_METRICS.records, store.lists.waiting.size + held, queue, topic, 'waiting');
  sample(SHARE_METRICS.records, store.lists.running.size, queue, topic, 'running');
  sample(SHARE_METRICS.oldestAge, Math.max(0, oldestAgeMs(store)) / 1000, queue, topic);
}

/** Counts the attempts from now on. Call it once the store is taken over. */
export function measureOutcomes(store: ClaimStore, meter: Meter): Outcomes {
  const { queue, monotonicMs } = store.rules;
  const rates = new OutcomeRates(monotonicMs, store.counters.sequence > 0);
  const counters: Partial<Record<AttemptOutcome, ReturnType<Meter['counter']>>> = {};
  const count = (outcome: AttemptOutcome) => {
    rates.count(outcome, 1);
    counters[outcome] ??= meter.counter(SHARE_METRICS.events, outcome);
    counters[outcome].add(1);
    if (outcome === 'rejected') meter.counter(MOVE_METRICS.deadLetters, queue, statusTopicOf(queue)).add(1);
  };
  return { count, perMinute: () => rates.perMinute() };
}
