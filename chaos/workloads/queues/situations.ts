/** The situations that queue runs must reach, so that no rule of the checker passes for lack of a case. */

import type { Outcome } from '../../checker/history.ts';
import { type Add, type Deliver, eventsOf, type QueueHistory } from '../../checker/queues/history.ts';

type Detector = (history: QueueHistory) => boolean;

const acknowledged =
  (kind: string, isConfirmed = true): Detector =>
  (history) =>
    eventsOf(history, 'acknowledge').some(
      (event) => event.kind === kind && event.isConfirmed === isConfirmed,
    );

const added =
  (holds: (add: Add) => boolean): Detector =>
  (history) =>
    eventsOf(history, 'add').some(holds);

const withdrawn =
  (outcome: Outcome): Detector =>
  (history) =>
    eventsOf(history, 'withdraw').some((event) => event.outcome === outcome);

const redelivered =
  (holds: (first: Deliver, again: Deliver) => boolean): Detector =>
  (history) => {
    const deliveries = eventsOf(history, 'deliver');
    return deliveries.some((again) => holds(deliveries.find(({ job }) => job === again.job) ?? again, again));
  };

const DETECTORS: Readonly<Record<string, Detector>> = {
  'job retried': acknowledged('release'),
  'job rejected': acknowledged('reject'),
  'job lock renewed': acknowledged('renew'),
  'job accepted without confirmation': acknowledged('accept', false),
  'job redelivered by a new leader': redelivered((first, again) => first.leaderEpoch < again.leaderEpoch),
  'job back from a long backoff': redelivered((_, again) => again.priorAttempts > 0),
  'job delayed': added(({ outcome, dueMs }) => outcome === 'ok' && dueMs !== undefined),
  'job deduplicated': added(({ outcome }) => outcome === 'duplicate'),
  'job added in an aborted transaction': added(({ outcome }) => outcome === 'failed'),
  'job acknowledged in a transaction': added(
    ({ outcome, parent }) => outcome === 'ok' && parent !== undefined,
  ),
  'job cancelled or replaced': withdrawn('ok'),
  'job cancelled too late': withdrawn('failed'),
  'job dead': (history) => eventsOf(history, 'dead').length > 0,
};

export const QUEUE_SITUATIONS: readonly string[] = Object.keys(DETECTORS);

export const situationsIn = (history: QueueHistory): string[] =>
  QUEUE_SITUATIONS.filter((name) => DETECTORS[name]?.(history));
