/** Turns the conflicts of calls into the errors that BullMQ documents, with their codes. */

import { hasCode } from '../../core/client/fitted-send.ts';
import { JobConflictError } from '../../queues/client/claims/call-lane.ts';
import type { Conflict } from '../../queues/protocol/job-calls.ts';

/** The operation that has failed, as BullMQ names it, and what it was about. */
export interface Operation {
  readonly command: string;
  readonly id?: string;
  readonly parentKey?: string | undefined;
  /** The state that the job must have. Default `active`. */
  readonly state?: string;
}

export function conflictError(
  reason: Conflict,
  { command, id, parentKey, state = 'active' }: Operation,
): Error {
  const errors: Record<Conflict, [code: number | undefined, message: string]> = {
    missing: [-1, `Missing key for job ${id}. ${command}`],
    unlocked: [-2, `Missing lock for job ${id}. ${command}`],
    'other-state': [-3, `Job ${id} is not in the ${state} state. ${command}`],
    'pending-children': [-4, `Job ${id} has pending dependencies. ${command}`],
    'missing-parent': [-5, `Missing key for parent job ${parentKey}. ${command}`],
    'other-lock': [-6, `Lock mismatch for job ${id}. Cmd ${command} from ${state}`],
    'other-parent': [-7, `The parent job ${parentKey} cannot be replaced. ${command}`],
    scheduled: [-8, `Job ${id} belongs to a job scheduler and cannot be removed directly. ${command}`],
    'failed-children': [-9, `Cannot complete job ${id} because it has at least one failed child. ${command}`],
    'tick-in-use': [-10, `Cannot create job scheduler iteration - job ID already exists. ${command}`],
    'ticks-in-use': [
      -11,
      `Cannot create job scheduler iteration - current and next time slots already have jobs. ${command}`,
    ],
    'not-paused': [undefined, 'Cannot obliterate non-paused queue'],
    'has-running': [undefined, 'Cannot obliterate queue with active jobs'],
  };
  const [code, message] = errors[reason];
  // BullMQ recognizes this error by its name too, so the application's copy of the class is not needed.
  return Object.assign(
    new Error(message),
    { code },
    reason === 'failed-children' && { name: 'UnrecoverableError' },
  );
}

/** Returns a handler for the rejection of a call. */
export const failing =
  (operation: Operation) =>
  (error: unknown): never => {
    // The processor has succeeded, and another run would return as much.
    if (operation.command === 'moveToFinished' && hasCode(error, ['MESSAGE_TOO_LARGE']))
      throw Object.assign(new Error((error as Error).message, { cause: error }), {
        name: 'UnrecoverableError',
      });
    throw error instanceof JobConflictError ? conflictError(error.reason, operation) : error;
  };

/** BullMQ's workers take an error with this message for the end of their connection, and do not report it. */
export const connectionClosed = (): Error => new Error('Connection is closed.');

export const noRedis = (what: string): Error =>
  new Error(`${what} is not available, because this queue runs on Odradek and has no Redis connection`);
