/** Serves the counts of many queues in one request, through the handlers and access rules of the single requests. */

import { isFatal } from '../../core/platform/isolation.ts';
import { atMost } from '../../core/platform/time/retry.ts';
import { codeOf, ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { guarded } from '../../core/server/apis/auth/access-control.ts';
import { type ServedApi, serves } from '../../core/server/apis/serves.ts';
import { DescribeQueueParts, type QueuePartKind } from '../protocol/messages/describe-queue-parts.ts';
import { countRecords, describeDelayTopic, describeSharePartition } from './queue-statistics.ts';
import { describeJobs } from './tracked-jobs.ts';

const PARTS_PER_SLICE = 50;
/** A part that waits, for example for a log to load, delays the next slice by at most this long. */
const SLICE_MS_MAX = 100;
/** Such a part then fails alone, before the client gives up on the whole request. */
const STRAGGLER_MS_MAX = 5_000;

const SERVED: Readonly<Record<QueuePartKind, ServedApi>> = {
  partitions: describeSharePartition,
  delays: describeDelayTopic,
  records: countRecords,
  jobs: describeJobs,
};

interface Result {
  readonly errorCode: number;
  readonly errorMessage: string | null;
  readonly response: null;
}

export const describeQueueParts = serves(DescribeQueueParts, async (context, request, from) => {
  const { timers, access } = context;
  // One request would do the work of thousands, past the end user's request rate. Clients fall back on this error.
  if (access.endUserOf(from) !== undefined)
    throw new KafkaError(
      'UNSUPPORTED_VERSION',
      'an end user must count each part of a queue with its own request',
    );
  const results: Record<QueuePartKind, Result[]> = { partitions: [], delays: [], records: [], jobs: [] };
  const slices: Promise<unknown>[] = [];
  for (const kind of Object.keys(SERVED) as QueuePartKind[]) {
    const handle = guarded(SERVED[kind].api, SERVED[kind].handler);
    const serve = async (part: unknown) => {
      const result = { errorCode: ERROR_CODE.REQUEST_TIMED_OUT, errorMessage: null, response: null };
      results[kind].push(result);
      try {
        Object.assign(result, { errorCode: ERROR_CODE.NONE, response: await handle(context, part, from) });
      } catch (error) {
        if (error instanceof KafkaError)
          Object.assign(result, { errorCode: error.errorCode, errorMessage: error.message });
        else if (isFatal(error)) context.crash(error);
        else {
          Object.assign(result, { errorCode: codeOf(error) });
          context.logger.error(
            { err: error, api: SERVED[kind].api.name },
            'A part of a queue could not be counted',
          );
        }
      }
    };
    for (let at = 0; at < request[kind].length; at += PARTS_PER_SLICE) {
      if (at > 0) await new Promise<void>((resolve) => timers.soon(resolve));
      if (from.caller.closed) return undefined;
      const slice = Promise.all(request[kind].slice(at, at + PARTS_PER_SLICE).map(serve));
      slices.push(slice);
      await atMost(timers, SLICE_MS_MAX, slice);
    }
  }
  await atMost(timers, STRAGGLER_MS_MAX, Promise.all(slices));
  return results;
});
