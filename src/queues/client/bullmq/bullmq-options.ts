/** Names the equivalent of each BullMQ option. The most similar name of ours would often mean something else. */

const NONE = 'there is no equivalent';
const OF_CLIENT = 'the options of the client configure this';

const REMEDIES: readonly (readonly [names: string, remedy: string])[] = [
  // Jobs
  ['delay', 'use delayMs'],
  ['jobId', 'it is an option of queue.add, and of the jobs of a flow'],
  ['data', 'use value'],
  ['name', 'it is an option of queue.add'],
  ['opts', 'put the options beside value'],
  ['deduplication', 'it is an option of queue.add'],
  ['ttl', 'use deduplication: { id, ms }'],
  ['debounce extend replace', 'to debounce, pass deduplication: { id }, replace and delayMs to queue.add'],
  ['attempts backoff', 'use the option of queue.work or queue.add'],
  ['defaultJobOptions', 'pass attempts and backoff to work(), and other options to each add()'],
  ['removeOnComplete', 'completed jobs are always deleted, tracked ones after statusRetentionMs'],
  ['removeOnFail', 'use deadLetterRetentionMs'],
  ['group', "use key, and fairness: 'key' or orderBy: 'key' in work()"],
  ['sizeLimit', 'set the topic config max.message.bytes'],
  ['lifo timestamp keepLogs stackTraceLimit', NONE],
  // Flows
  ['parent children', 'use queue.addFlow'],
  ['queueName', 'call addFlow on the queue of the root, and give a child the option queue'],
  ['failParentOnFailure', 'a failed child fails its parent by default'],
  [
    'continueParentOnFailure ignoreDependencyOnFailure removeDependencyOnFailure',
    'use onChildFailure of the parent',
  ],
  // Schedules
  ['repeat', 'use queue.schedule'],
  ['pattern', 'use cron'],
  ['tz utc', 'use timeZone'],
  ['every', 'use everyMs'],
  ['limit endDate', `${NONE}; call queue.unschedule`],
  ['startDate immediately offset count', NONE],
  // Workers and queues
  ['limiter', 'did you mean rateLimit?'],
  ['max', 'did you mean jobs?'],
  ['duration', 'did you mean intervalMs?'],
  ['lockDuration', 'use lockDurationMs'],
  ['lockRenewTime skipLockRenewal', 'locks are renewed automatically'],
  ['maxStalledCount maxStartedAttempts', 'use attempts, which also counts crashes'],
  ['stalledInterval skipStalledCheck', 'the brokers detect lost workers; see lockDurationMs'],
  ['autorun', 'call worker.pause() after work()'],
  ['settings backoffStrategy', 'use backoff, which is fixed or exponential'],
  ['connection telemetry', OF_CLIENT],
  ['prefix', "put the prefix in the queue's name"],
  ['metrics', 'the brokers export metrics for Prometheus'],
  ['drainDelay runRetryDelay streams skipMetasUpdate skipVersionCheck skipWaitingForReady', NONE],
  ['useWorkerThreads workerThreadsOptions workerForkOptions', NONE],
];

/** Describes an unknown option if BullMQ has one of that name. */
export function bullMqHint(name: string, path: string): string | undefined {
  const remedy = REMEDIES.find(([names]) => names.split(' ').includes(name))?.[1];
  return remedy && `${path} is unknown here; ${remedy}`;
}
