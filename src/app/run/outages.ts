/** Starts a part again after an outage that has outlasted its own retries. No supervisor would, because the process runs on. */

import { isRetriable } from '../../core/client/errors.ts';
import { asError } from '../../core/platform/as-error.ts';
import type { Meter } from '../../core/platform/ports.ts';
import { backoffMs, sleep } from '../../core/platform/time/retry.ts';
import type { Part, PartContext } from './part.ts';

const FIRST_WAIT_MS = 1_000;
const WAIT_MS_MAX = 30_000;
const OUTAGE = /^(STORE_UNAVAILABLE|UNAVAILABLE|DISK_FAILED|TIMED_OUT)$/;

const isOutage = (error: unknown): boolean => isRetriable(error) || OUTAGE.test(Object(error).code);

/** Rejects if the part cannot start for the first time, or for a reason that waiting does not remove. */
export async function runThroughOutages({ kind, name, run }: Part, context: PartContext): Promise<void> {
  const { client, logger, signal, meter: shared } = context;
  let hasStarted = false;
  const report: PartContext['report'] = (state, problem) => {
    hasStarted ||= state !== undefined;
    context.report(state, problem);
  };
  // A meter never forgets a collector, which would retain each failed attempt, and repeat its series.
  const collectors: Parameters<Meter['onScrape']>[0][] = [];
  shared?.onScrape(async (sample) => void (await Promise.all(collectors.map((collect) => collect(sample)))));
  const meter: Meter | undefined = shared && {
    counter: shared.counter.bind(shared),
    histogram: shared.histogram.bind(shared),
    scrape: shared.scrape.bind(shared),
    now: shared.now.bind(shared),
    onScrape: (collect) => void collectors.push(collect),
  };
  for (let failures = 1; !signal.aborted; failures++) {
    try {
      return await run({ ...context, meter, report });
    } catch (error) {
      if (!hasStarted || !isOutage(error)) throw error;
      collectors.length = 0;
      const reason = asError(error).message;
      const waitMs = backoffMs(failures, FIRST_WAIT_MS, WAIT_MS_MAX);
      report('retrying', reason);
      logger.warn({ [kind]: name, reason, waitMs }, 'An outage has stopped a part, which will start again');
      await sleep(client.internalCluster().runtime.realTime.timers, waitMs, signal);
    }
  }
}
