/** Makes a queue that does not exist look empty, as in Redis, so that only a call that stores something creates it. */

import { isUnknownTopic } from '../../core/client/admin/retry.ts';
import { JobConflictError } from '../../queues/client/claims/call-lane.ts';
import type { SendCall } from '../../queues/client/claims/claim-client.ts';
import type {
  ChangeArgs,
  Conflict,
  JobChangeResults,
  JobQueryResults,
  QueryArgs,
} from '../../queues/protocol/job-calls.ts';

type Results = JobQueryResults & JobChangeResults;
type Settings = JobQueryResults['settings']['settings'];

const none = () => null;
const no = () => false;
const page = () => ({ items: [], total: 0 });
const conflict = (reason: Conflict, call: string) => (): never => {
  throw new JobConflictError(reason, call);
};

/** The results of calls on an empty queue. Any other call creates the queue. */
const EMPTY: { readonly [Name in keyof Results]?: (args: never, settings: Settings) => Results[Name] } = {
  job: none,
  state: none,
  counts: () => ({
    waiting: 0,
    prioritized: 0,
    delayed: 0,
    'waiting-children': 0,
    running: 0,
    completed: 0,
    failed: 0,
  }),
  priorityCounts: ({ priorities }: QueryArgs<'priorityCounts'>) => priorities.map(() => 0),
  list: page,
  children: page,
  childCounts: none,
  childState: conflict('missing', 'childState'),
  locks: () => ({ isLocked: false, others: [] }),
  deduplicated: none,
  schedule: none,
  schedules: page,
  settings: (_, settings) => ({ settings, isPaused: false, isFull: false }),
  throttledMs: ({ jobs }: QueryArgs<'throttledMs'>) => (jobs === undefined ? null : 0),
  metrics: () => ({ ...page(), count: 0, sinceMs: 0, earlierCount: 0 }),
  clients: () => [],
  retry: conflict('missing', 'retry'),
  retryAll: no,
  promote: conflict('other-state', 'promote'),
  reschedule: conflict('missing', 'reschedule'),
  reprioritize: conflict('missing', 'reprioritize'),
  update: conflict('missing', 'update'),
  progress: conflict('missing', 'progress'),
  trimLog: none,
  remove: () => true,
  removeIdleChildren: none,
  drain: no,
  clean: () => ({ ids: [], hasMore: false }),
  endDeduplication: no,
  removeSchedule: no,
  trimEvents: () => 0,
};

/** Returns the function with which one session of a `Queue` or `FlowProducer` sends its calls. */
export function creatingOnWrite(): SendCall {
  /** Every `Queue` stores its version and options when it is constructed. These wait here until the queue exists. */
  let deferred: Settings = [];

  function emptyResultOf(name: string, args: unknown, isChange: boolean) {
    if (name === 'log') return isChange ? conflict('missing', name) : page;
    if (name === 'publish' && (args as ChangeArgs<'publish'>).event[0] === 'cleaned') return () => 0;
    if (name !== 'configure') return EMPTY[name as keyof Results];
    const { settings } = args as { settings: Settings };
    if (!settings.some(([setting]) => setting === 'version')) return undefined;
    return () => {
      deferred = settings;
      return settings.length;
    };
  }

  const send: SendCall = (lane, name, args, isChange) => {
    const settings = deferred;
    if (settings.length > 0) {
      deferred = [];
      // BullMQ ignores a failure of this call too.
      send(lane, 'configure', { settings }, true).catch(() => {});
    }
    const empty = emptyResultOf(name, args, isChange);
    if (!empty) return lane.send(name, args, isChange);
    // A node catches up with the controller before it reports an unknown topic, so the queue cannot merely be new.
    return lane.send(name, args, isChange, { mayCreate: false }).catch((error) => {
      if (!isUnknownTopic(error)) throw error;
      return { value: empty(args as never, deferred), outboxes: [] };
    });
  };
  return send;
}
