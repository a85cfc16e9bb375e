/** The requests for claimable jobs. `../job-calls.ts` declares the arguments and results of their calls. */

import { api } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { array, bool, type Infer, int32, int64, string, struct } from '../../../core/protocol/schema.ts';

/** The limits of one request, and of the arguments or the result of one call as JSON. */
export const JOB_CALL_LIMITS = { batches: 64, calls: 1_000, bytes: 32 * 2 ** 20, waitMs: 30_000 } as const;
/** The longest wait, for the idle workers of a client that has very many. Older nodes end it after `waitMs`. */
export const IDLE_WAIT_MS_MAX = 120_000;
/** The number of jobs in one `add` call. */
export const JOBS_ADDED_MAX = 10_000;
/** The tokens of claimable jobs start with this, which no other token contains. */
export const CLAIMABLE_TOKEN_PREFIX = '~';
/** A result that starts with this is a `CallFailure`. */
export const FAILURE_MARK = '!';

const call = struct({
  name: string(32),
  args: string(JOB_CALL_LIMITS.bytes),
  /** The caller's wall clock, by which delays start and end. */
  nowMs: int64(),
});

export type EncodedCall = Infer<typeof call>;

const calls = array(call, JOB_CALL_LIMITS.calls);
/** The results of the first calls, as JSON. The other calls have not run, because the request had cost enough. */
const results = array(string(JOB_CALL_LIMITS.bytes));

/** True if the queue may have jobs that are not claimable. It spares BullMQ's calls the search for them. Null means unknown. */
const hasOtherJobs = bool().nullable().optional().sinceProtocol(FEATURE_LEVEL.allJobs, { ignorable: true });

const batch = struct({
  /** Names a sender that has one batch in flight. If it is empty, a retry runs the calls again. */
  session: string(64),
  /** A batch with the number of the previous one gets the results of that one, as in Raft (dissertation §6.3). */
  sequence: int64(),
  calls,
});

export type CallBatch = Infer<typeof batch>;

/** Changes claimable jobs on the leader of their status topic. It responds once the effects are durable. */
export const RunJobCalls = api({
  key: 10180,
  name: 'RunJobCalls',
  since: FEATURE_LEVEL.claimableJobs,
  access: [
    { operation: 'write', on: 'topic', named: 'topic' },
    { operation: 'read', on: 'topic', named: 'topic' },
    // The status topics of the other queues of a flow.
    { operation: 'write', on: 'topic', isDeferred: true },
  ],
  request: struct({ topic: string(), batches: array(batch, JOB_CALL_LIMITS.batches) }),
  response: struct({
    batches: array(struct({ results })),
    /** The queues for which the calls have left messages, which the caller should deliver. */
    outboxes: array(string(249)),
    hasOtherJobs,
  }),
});

/** Reads claimable jobs. The results reflect every acknowledged change, and only durable ones. */
export const QueryJobs = api({
  key: 10181,
  name: 'QueryJobs',
  since: FEATURE_LEVEL.claimableJobs,
  access: [{ operation: 'read', on: 'topic', named: 'topic' }],
  request: struct({
    topic: string(),
    calls,
    /** The time for which a single call may wait for a result other than null. */
    waitMs: int32(),
  }),
  response: struct({ results, hasOtherJobs }),
});

/** Returns the bytes of a request that count toward `producer_byte_rate`. */
export const callBytesOf = ({ batches }: { readonly batches: readonly CallBatch[] }): number =>
  batches.reduce((sum, { calls }) => calls.reduce((bytes, { args }) => bytes + args.length, sum), 0);
