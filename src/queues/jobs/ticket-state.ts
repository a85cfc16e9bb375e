/**
 * The life of a tracked job's ticket. Its state is derived from the job's stored fields, and `JobMachine` changes it.
 *
 * 1. `none`: the job waits for its id, its children or its turn by priority, or it is finished.
 * 2. `unsent`: `issue` has raised the job's turn. The relay writes the ticket, and after a failover may write it twice.
 * 3. `delayed`: the ticket of a delayed job is in the delay topic. The notice `placed` reports its arrival in the queue.
 * 4. `queued`: the ticket has a position in the queue. From now on, a copy at another position is stray.
 * 5. `leased`: a worker has started the job, and has not reported. If it releases the job, the ticket is `queued` again.
 * 6. `postponed`: the worker has reported a failure or a delay, and the ticket waits at its position for step 5.
 * 7. `moved`: the share partition has moved a postponed ticket to the delay topic, and has finished its position.
 *    The notice `placed` leads back to step 4 or 6.
 * 8. `none`: the job is finished, or `revoke` has raised its turn, which makes every copy of the ticket stray.
 *
 * A worker can get a ticket before the owner learns its position, so step 5 can also follow steps 2, 3 and 7.
 * A ticket whose topic was deleted loses its position, and counts as `delayed` until its job is cancelled.
 */

import { assert } from '../../core/platform/assert.ts';
import type { TicketPlace, TrackedJob } from './tracked-job.ts';

type TicketState = 'none' | 'unsent' | 'delayed' | 'queued' | 'leased' | 'postponed' | 'moved';

export function ticketStateOf(job: TrackedJob): TicketState {
  if (job.isFinished || isUnissued(job)) return 'none';
  if (job.unsent) return 'unsent';
  // Below the feature level of job records, leases are not stored.
  if (job.isLeaseOpen || job.state === 'running') return 'leased';
  if (job.movedFrom) return 'moved';
  if (job.offset < 0) return 'delayed';
  return job.state === 'waiting' ? 'queued' : 'postponed';
}

/** True if the job is unfinished, and a ticket for it is in a topic or on its way there. */
export const hasTicket = (job: TrackedJob): boolean => ticketStateOf(job) !== 'none';

/**
 * True if a `moved` ticket has left this position, or a later one of its partition. A record there is normally the one
 * that was moved. After a truncation it can also be the returned ticket, so it must be neither run nor acknowledged.
 */
export const isVacated = (
  { movedFrom }: TrackedJob,
  { partition, offset }: Pick<TicketPlace, 'partition' | 'offset'>,
): boolean => movedFrom?.partition === partition && offset <= movedFrom.offset;

/** Asserts that the fields of a job describe exactly one state of its ticket. */
export function assertTicket(job: TrackedJob): void {
  const { state, unsent, movedFrom, offset, isLeaseOpen } = job;
  assert(!unsent || offset < 0, 'an unsent ticket has no position');
  assert(!movedFrom || (offset < 0 && !unsent), 'a moved ticket is written, and has no position');
  assert(
    !isLeaseOpen || state === 'running' || state === 'waiting',
    'a report or the end of a job closes its lease',
  );
  if (isUnissued(job))
    assert(
      !unsent && !movedFrom && offset < 0 && !isLeaseOpen,
      'a job gives up its ticket before it waits without one',
    );
}

/** Makes a job that was read from the log satisfy `assertTicket`, because any producer can write a status. */
export function normalizeTicket(job: TrackedJob): void {
  const isWithout = isUnissued(job);
  if (isWithout) job.unsent = undefined;
  if (isWithout || job.unsent) job.partition = job.offset = -1;
  if (isWithout || job.unsent || job.offset >= 0) job.movedFrom = undefined;
  if (isWithout || (job.state !== 'running' && job.state !== 'waiting')) job.isLeaseOpen = false;
}

const isUnissued = ({ isFinished, state, isHeld, hasId }: TrackedJob): boolean =>
  !isFinished && (state === 'waiting-children' || isHeld || !hasId);
