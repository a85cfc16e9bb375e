/** The action of each call and command that a request to a queue can hold. */

import type { CallAction } from '../../core/protocol/access/action.ts';
import type { JobChange } from './job-calls.ts';
import { JOB_COMMAND, type JobCommand } from './messages/update-jobs.ts';

/** The calls of `RunJobCalls`. All calls of `QueryJobs` have the action of that API. */
export const JOB_CALL_ACTIONS: Readonly<Record<JobChange, CallAction>> = {
  add: 'add',
  claim: 'work',
  permit: 'work',
  renew: 'work',
  finish: 'work',
  release: 'work',
  suspend: 'work',
  recoverStalled: 'work',
  progress: 'work',
  log: 'work',
  advanceSchedule: 'work',
  throttle: 'work',
  publish: 'work',
  outbox: 'work',
  deliver: 'work',
  retry: 'manage',
  retryAll: 'manage',
  promote: 'manage',
  reschedule: 'manage',
  reprioritize: 'manage',
  update: 'manage',
  trimLog: 'manage',
  remove: 'manage',
  purge: 'manage',
  removeIdleChildren: 'manage',
  leaveParent: 'manage',
  drain: 'manage',
  clean: 'manage',
  obliterate: 'manage',
  endDeduplication: 'manage',
  setSchedule: 'manage',
  removeSchedule: 'manage',
  configure: 'manage',
  trimEvents: 'manage',
};

/** The `configure` call of BullMQ's `Queue` constructor, or the empty one that only creates a queue. */
const ANNOUNCEMENT = /^\{"settings":\[(\["eventsMax","\d+"\],\["version","[\w:.+-]+"\])?\]\}$/;

/** Returns the action of an encoded call without parsing it. An unknown call counts as `manage`. */
export function jobCallActionOf({
  name,
  args,
}: {
  readonly name: string;
  readonly args: string;
}): CallAction {
  if (name === 'configure' && ANNOUNCEMENT.test(args)) return 'add';
  return Object.hasOwn(JOB_CALL_ACTIONS, name) ? JOB_CALL_ACTIONS[name as JobChange] : 'manage';
}

export type JobCommandName = keyof typeof JOB_COMMAND;

/** The commands of `UpdateJobs`, which a transaction writes to the status topic instead. */
export const JOB_COMMAND_ACTIONS: Readonly<Record<JobCommandName, CallAction>> = {
  add: 'add',
  addChildren: 'add',
  addClaimable: 'add',
  flush: 'add',
  start: 'work',
  progress: 'work',
  complete: 'work',
  completeWithoutResult: 'work',
  retry: 'work',
  postpone: 'work',
  fail: 'work',
  moved: 'work',
  placed: 'work',
  release: 'work',
  suspend: 'work',
  cancel: 'manage',
  drain: 'manage',
  redriven: 'manage',
  update: 'manage',
  reschedule: 'manage',
  promote: 'manage',
  rerun: 'manage',
  purged: 'manage',
  clean: 'manage',
};

export const JOB_COMMAND_NAMES: ReadonlyMap<number, JobCommandName> = new Map(
  Object.entries(JOB_COMMAND).map(([name, type]) => [type, name as JobCommandName]),
);

/** An unknown command counts as `manage`. */
export function jobCommandActionOf({ type, lease }: Pick<JobCommand, 'type' | 'lease'>): CallAction {
  // Only the worker that runs the job has its lease.
  if (type === JOB_COMMAND.update && lease !== '') return 'work';
  const name = JOB_COMMAND_NAMES.get(type);
  return name === undefined ? 'manage' : JOB_COMMAND_ACTIONS[name];
}
