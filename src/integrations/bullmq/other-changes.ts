/** Applies BullMQ's removals, retries and changes to the jobs of its queue that were added through another API. */

import { ClientError } from '../../core/client/errors.ts';
import { removeDeadLetters } from '../../queues/client/admin/dead-letters.ts';
import { inSlices } from '../../queues/client/admin/pages.ts';
import { TrackedRemoval } from '../../queues/client/admin/tracked-removal.ts';
import { JobConflictError } from '../../queues/client/claims/call-lane.ts';
import type { Queue } from '../../queues/client/queue.ts';
import type { JobChanges } from '../../queues/client/tracking/job-record-types.ts';
import type { StoredStatus } from '../../queues/client/tracking/status-topic.ts';
import type { JobListName } from '../../queues/protocol/job-calls.ts';
import { conflictError, failing, type Operation } from './errors.ts';
import { isPlain, listOfOther, type OtherJob, STATES } from './other-jobs.ts';
import type { QueueScope } from './scope.ts';

const UNLIMITED = Number.POSITIVE_INFINITY;
const REASON = 'the job was removed';

export class OtherChanges {
  readonly #scope: QueueScope;
  /** Concurrent retries share one object, because separate redrives would fence each other. */
  #shared: { readonly queue: Queue; users: number } | undefined;

  constructor(scope: QueueScope) {
    this.#scope = scope;
  }

  /** Returns a handler for the rejection of a call on one job. If that is another API's job, the handler changes it. */
  instead(
    operation: Operation & { id: string },
    change: 'retry' | 'promote' | JobChanges<unknown>,
  ): (error: unknown) => Promise<void> {
    const { id, command, state } = operation;
    return async (error) => {
      const { others, session } = this.#scope;
      const isOther =
        error instanceof JobConflictError &&
        (await others.mayExist()) &&
        !(await session.query('state', { id }));
      const job = isOther && (await others.find(id, 'change'));
      if (!job) return failing(operation)(error);
      if (state && listOfOther(job) !== state) throw conflictError('other-state', operation);
      const isDone = await this.#withQueue((queue) => {
        if (change === 'retry' && !isPlain(job)) return queue.retryListed(job.status);
        return typeof change === 'string' ? queue[change](id) : queue.updateJob(id, change);
      });
      if (isDone) return;
      if (state && !isPlain(job) && !(await others.stored.topic.isUnchanged(job.status)))
        throw conflictError('other-state', operation);
      throw this.#inapplicable(command, job);
    };
  }

  /** Returns false if the job is running, or if its parent still needs it. */
  async remove(id: string): Promise<boolean> {
    const { others } = this.#scope;
    // The job may move, or be removed by another client, between its lookup and its removal.
    for (let attempt = 0; attempt < 2; attempt++) {
      const job = await others.find(id, 'change');
      if (!job) return true;
      if (job.status.state === 'running') return false;
      const removed = await (isPlain(job)
        ? others.plain.remove([job], REASON)
        : this.#tracked.remove([job.status]));
      if (removed.length > 0) return true;
    }
    return false;
  }

  /** Removes the jobs that had entered a list by a time, and returns their ids. Running jobs are locked, and stay. */
  async clean(list: JobListName, untilMs: number, limit: number): Promise<string[]> {
    const ids: string[] = [];
    if (list !== 'running' && limit > 0)
      for await (const removed of this.#removeAll(list, untilMs, () => limit - ids.length))
        if (ids.push(...removed) >= limit) break;
    return ids;
  }

  async drain(lists: readonly JobListName[]): Promise<void> {
    for (const list of lists) for await (const _ of this.#removeAll(list, UNLIMITED, () => UNLIMITED));
  }

  /** Retries or promotes the jobs that had entered a list by a time. It fails at the end if a job had to stay. */
  async advance(list: 'failed' | 'completed' | 'delayed', untilMs = UNLIMITED): Promise<void> {
    const { others, queue: name } = this.#scope;
    const action = list === 'delayed' ? 'promote' : 'retry';
    let left = 0;
    await this.#withQueue(async (queue) => {
      const promote = async ({ id }: { readonly id: string }) => {
        if (await queue.promote(id)) return;
        const job = await others.find(id, 'read');
        if (job && listOfOther(job) === list) left++;
      };
      const retry = async (status: StoredStatus) => {
        if (!(await queue.retryListed(status)) && (await others.stored.topic.isUnchanged(status))) left++;
      };
      for (const state of STATES[list]) {
        for await (const statuses of others.stored.until(state, untilMs))
          await Promise.all(statuses.map(action === 'retry' ? retry : promote));
        for await (const jobs of others.plain.until(state, untilMs)) {
          const letters = jobs.flatMap(({ letter }) => letter ?? []);
          if (state === 'retrying') left += jobs.length;
          else if (letters.length === 0) await Promise.all(jobs.map(({ status }) => promote(status)));
          else left += (await removeDeadLetters(others.calls, name, 'redrive', letters, {})).skipped;
        }
      }
    });
    const cause =
      list === 'delayed'
        ? 'a job without a jobId cannot leave a short backoff, and runs when that ends'
        : "they have no payload or exceed the queue's max.message.bytes; raise that, or clean them";
    if (left > 0)
      throw new ClientError(
        'INVALID_STATE',
        `${action}Jobs has left ${left} of the jobs of ${name}: ${cause}`,
      );
  }

  /** Fails before anything is removed if a running job would stay. Only a tracked job can be stopped. */
  async checkIdle(force: boolean): Promise<void> {
    const { others } = this.#scope;
    if (!force && (await others.count()).running > 0)
      throw conflictError('has-running', { command: 'obliterate' });
    for await (const [job] of others.plain.until('running', UNLIMITED))
      if (job) throw this.#inapplicable('obliterate', job);
  }

  async obliterate(): Promise<void> {
    await this.#withQueue(async (queue) => {
      for await (const { id } of queue.schedules()) await queue.unschedule(id);
      for await (const running of this.#scope.others.stored.until('running', UNLIMITED))
        await Promise.all(running.map(({ id }) => queue.cancel(id)));
      await queue.clean({ state: 'waiting-children' });
      await queue.drain({ delayed: true });
      for (const state of ['retrying', 'delayed', 'waiting', 'failed', 'cancelled', 'completed'] as const)
        await queue.clean({ state });
    });
  }

  async *#removeAll(list: JobListName, untilMs: number, room: () => number): AsyncGenerator<string[]> {
    const { plain } = this.#scope.others;
    for (const state of STATES[list]) {
      yield* this.#tracked.until(state, untilMs, room);
      for await (const jobs of plain.until(state, untilMs))
        for (const slice of inSlices(jobs, room))
          yield (await plain.remove(slice, REASON)).map(({ status }) => status.id);
    }
  }

  get #tracked(): TrackedRemoval {
    return new TrackedRemoval(this.#scope.others.calls, this.#scope.queue);
  }

  async #withQueue<T>(use: (queue: Queue) => Promise<T>): Promise<T> {
    this.#shared ??= { queue: this.#scope.link.client.queue(this.#scope.queue), users: 0 };
    const shared = this.#shared;
    shared.users++;
    try {
      return await use(shared.queue);
    } finally {
      if (--shared.users === 0) {
        this.#shared = undefined;
        await shared.queue.close();
      }
    }
  }

  #inapplicable(command: string, job: OtherJob): ClientError {
    const { id, state } = job.status;
    const remedy = isPlain(job) ? ' and not tracked; add such jobs with a jobId, or through BullMQ' : '';
    return new ClientError(
      'INVALID_STATE',
      `${command} does not apply to the job ${id} of ${this.#scope.queue}, which is ${state}${remedy}`,
    );
  }
}
