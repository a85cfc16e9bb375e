/** Reports a node's slow and failed DNS lookups in its log and metrics. */

import { silentMeter } from '../../platform/metrics/silent-meter.ts';
import type { Clock, Logger, Meter } from '../../platform/ports.ts';
import { TRANSPORT_METRICS } from '../metrics.ts';
import type { LookupProblem } from './host-resolver.ts';

/** A peer that is down is looked up several times per second. */
const LINE_INTERVAL_MS = 30_000;

export function lookupReporter(ports: {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
}): (problem: LookupProblem) => void {
  const { clock, logger, meter = silentMeter } = ports;
  const slow = meter.counter(TRANSPORT_METRICS.lookupProblems, 'slow');
  const failed = meter.counter(TRANSPORT_METRICS.lookupProblems, 'failed');
  const nextLineMs = new Map<string, number>();
  return (problem) => {
    const hasFailed = problem.error !== undefined;
    (hasFailed ? failed : slow).add();
    const nowMs = clock.monotonicMs();
    if (nowMs < (nextLineMs.get(problem.host) ?? nowMs)) return;
    nextLineMs.set(problem.host, nowMs + LINE_INTERVAL_MS);
    logger.warn(problem, hasFailed ? 'A DNS lookup failed' : 'A DNS lookup was slow; check the name servers');
  };
}
