/** The APIs of queues, and how audits, quotas and planned switches treat them. */

import type { RequestOf } from '../../core/protocol/api.ts';
import type { Complete } from '../../core/protocol/schema.ts';
import type { ServedApi } from '../../core/server/apis/serves.ts';
import { jobAuditorOf } from '../access/job-changes.ts';
import type { JobChange } from '../protocol/job-calls.ts';
import { callBytesOf, RunJobCalls } from '../protocol/messages/job-calls.ts';
import type { ShareFetchRequest } from '../protocol/messages/share-fetch.ts';
import { addedBytesOf, JOB_COMMAND, UpdateJobs } from '../protocol/messages/update-jobs.ts';
import { listDelayedRecords, promoteDelayedRecords } from './delayed-records.ts';
import { describeQueueParts } from './describe-queue-parts.ts';
import { queryJobs, runJobCalls } from './job-calls.ts';
import {
  countRecords,
  describeDelayTopic,
  describeSharePartition,
  findDeadLetters,
  listShareKeys,
} from './queue-statistics.ts';
import { shareAcknowledge, shareFetch } from './share-fetch.ts';
import {
  alterShareGroupOffsets,
  deleteShareGroupOffsets,
  describeShareGroupOffsets,
  discardShareRecords,
  listShareRecords,
  shareGroupDescribe,
  shareGroupHeartbeat,
  writeShareState,
} from './share-groups.ts';
import { describeJobs, listJobs, updateJobs } from './tracked-jobs.ts';

const REMOVING_CALLS: ReadonlySet<string> = new Set<JobChange>([
  'remove',
  'purge',
  'removeIdleChildren',
  'drain',
  'clean',
  'obliterate',
  'removeSchedule',
  'trimLog',
  'trimEvents',
]);

const REMOVING_COMMANDS: ReadonlySet<number> = new Set([
  JOB_COMMAND.cancel,
  JOB_COMMAND.drain,
  JOB_COMMAND.purged,
  JOB_COMMAND.clean,
]);

export const QUEUE_APIS: readonly ServedApi[] = [
  listDelayedRecords,
  describeQueueParts,
  queryJobs,
  describeSharePartition,
  listShareKeys,
  countRecords,
  findDeadLetters,
  describeDelayTopic,
  shareAcknowledge,
  shareGroupHeartbeat,
  shareGroupDescribe,
  describeShareGroupOffsets,
  writeShareState,
  listShareRecords,
  discardShareRecords,
  describeJobs,
  listJobs,
  { ...promoteDelayedRecords, isDestructive: () => false },
  { ...alterShareGroupOffsets, changesProgress: true },
  { ...deleteShareGroupOffsets, changesProgress: true },
  {
    ...shareFetch,
    quota: {
      isFetch: true,
      // Locks could expire during a pause, so a worker's acknowledgements proceed, and their fetch acquires nothing.
      urgentPartOf: (request: ShareFetchRequest) =>
        (request.acknowledgementNumber ?? 0) > 0 ? { ...request, maxRecords: 0 } : undefined,
    },
  },
  {
    ...runJobCalls,
    isDestructive: ({ batches }: Complete<RequestOf<typeof RunJobCalls>>) =>
      batches.some(({ calls }) => calls.some(({ name }) => REMOVING_CALLS.has(name))),
    auditor: jobAuditorOf(RunJobCalls),
    quota: {
      isPausable: true,
      // The renewals of claims, which have no session, proceed during a pause.
      urgentPartOf: (request: RequestOf<typeof RunJobCalls>) =>
        request.batches[0]?.session === '' ? request : undefined,
      writtenBytesOf: callBytesOf,
    },
  },
  {
    ...updateJobs,
    isDestructive: ({ commands }: Complete<RequestOf<typeof UpdateJobs>>) =>
      commands.some(({ type }) => REMOVING_COMMANDS.has(type)),
    auditor: jobAuditorOf(UpdateJobs),
    quota: { writtenBytesOf: addedBytesOf },
  },
];
