/**
 * Selects the requests that can destroy data, or grant the permission to. While the access settings of nodes differ,
 * they are authorized by the strictest. A new API with the action `manage` counts unless it is listed here.
 */

import { apiActionOf } from '../../../protocol/access/actions.ts';
import type { AnyApi, RequestOf } from '../../../protocol/api.ts';
import type { RunJobCalls } from '../../../protocol/messages/job-calls.ts';
import { JOB_COMMAND, type UpdateJobs } from '../../../protocol/messages/update-jobs.ts';
import type { JobChange } from '../../../protocol/queues/job-calls.ts';
import type { Complete } from '../../../protocol/schema.ts';
import { linksQueues } from '../../../security/additions.ts';
import { configResourceOf, type Fields } from '../../../security/admission.ts';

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

const never = () => false;

const BY_API: Readonly<Record<string, (request: never) => boolean>> = {
  CreateTopics: never,
  CreatePartitions: never,
  PromoteDelayedRecords: never,
  // Workers store their settings as group configs, and flows link their queues. Neither shortens a retention.
  IncrementalAlterConfigs: (request: Fields) =>
    !linksQueues(request) &&
    (request.resources as Fields[]).some((resource) => configResourceOf(resource).resourceType !== 'group'),
  RunJobCalls: ({ batches }: Complete<RequestOf<typeof RunJobCalls>>) =>
    batches.some(({ calls }) => calls.some(({ name }) => REMOVING_CALLS.has(name))),
  UpdateJobs: ({ commands }: Complete<RequestOf<typeof UpdateJobs>>) =>
    commands.some(({ type }) => REMOVING_COMMANDS.has(type)),
};

/** Returns the predicate for the requests of an API. */
export function destructiveRequestsOf(api: AnyApi): (request: never) => boolean {
  const { action, role } = apiActionOf(api);
  return BY_API[api.name] ?? (() => action === 'manage' || role === 'standby-target');
}
