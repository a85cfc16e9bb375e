/** Runs the tasks of a cascade, one job at a time. The order of the events is that of BullMQ's scripts. */

import { jobKeyOf, parseJobKey } from '../../protocol/job-tracking.ts';
import type { Task } from './cascades.ts';
import type { ClaimStore } from './claim-store.ts';
import type { ClaimableJob } from './claimable-job.ts';
import { removeJob } from './removal.ts';

type Change = Task<'parent'>['change'];

/** The number of ids in one message. */
const MESSAGE_IDS_MAX = 1_000;

export class CascadeSlice {
  readonly #store: ClaimStore;
  /** The messages to other queues that can still take ids. */
  readonly #messages = new Map<string, { readonly queue: string; readonly message: Task<'parent'> }>();
  readonly #takesStored: boolean;

  /** Without `takesStored`, it runs only the tasks of the current call. */
  constructor(store: ClaimStore, takesStored: boolean) {
    this.#store = store;
    this.#takesStored = takesStored;
  }

  get hasNext(): boolean {
    const { cascades, rules, isSpent } = this.#store;
    const hasTask = this.#takesStored ? cascades.isPending : cascades.hasUnsaved;
    return hasTask && !(rules.hasCascades() && (isSpent || cascades.steps >= rules.sliceJobs));
  }

  step(): void {
    const { cascades } = this.#store;
    const task = cascades.take();
    if (this.#advance(task)) cascades.add(task);
  }

  end(): void {
    this.#sendMessages();
    this.#store.cascades.save();
  }

  /** Returns true if the task has further steps. */
  #advance(task: Task): boolean {
    const store = this.#store;
    switch (task.type) {
      case 'children':
        return this.#nextChild(task);
      case 'idle':
        return this.#nextIdle(task);
      case 'parent': {
        const job = this.#affected(task.parent, task.ids.shift() ?? '', task.change);
        if (job) this.#apply(job, task.change);
        return task.ids.length > 0;
      }
      case 'discard': {
        const job = store.get(task.id);
        if (job) removeJob(store, job, { change: 'discarded' });
        return false;
      }
      case 'trimLog':
        return store.logs.trimOne(task.token, task.keep);
    }
  }

  #nextChild(task: Task<'children'>): boolean {
    const store = this.#store;
    const { children, events } = store;
    const first = children.first(task);
    if (!first) {
      if (task.prev) events.add(['removed', task.id, 'prev', task.prev]);
      return false;
    }
    const [key, state] = first;
    const { queue, id } = parseJobKey(key);
    const parent = store.keyOf(task);
    const isOwn = queue === store.rules.queue;
    const removes = task.change === 'removed' || (task.change === 'idle' && state === 'pending');
    const child = isOwn && removes ? this.#affected(parent, id, task.change) : undefined;
    children.set(task, key, undefined);
    if (state === 'pending' && task.prev === 'waiting-children') {
      if (!removes || (task.change === 'idle' && isOwn && !child)) task.hasKeptChild = true;
      // BullMQ releases a parent along with its last child, and only then removes it.
      if (!task.hasKeptChild && !children.first(task)) {
        events.add(['waiting', task.id, 'prev', task.prev]);
        task.prev = 'wait';
      }
    }
    if (child) this.#apply(child, task.change);
    // A child in this queue sees for itself whether its parent exists.
    if (isOwn) return true;
    if (removes) this.#send(queue, parent, id, task.change);
    if (task.change !== 'removed') this.#send(queue, parent, id, 'orphaned');
    return true;
  }

  #nextIdle(task: Task<'idle'>): boolean {
    const store = this.#store;
    const job = store.get(task.id);
    if (!job || task.skipped >= store.children.count(job, 'pending')) return false;
    const { queue, id } = parseJobKey(store.children.keyAt(job, 'pending', task.skipped));
    const isOwn = queue === store.rules.queue;
    const child = isOwn ? this.#affected(store.keyOf(job), id, 'idle') : undefined;
    if (!isOwn) this.#send(queue, store.keyOf(job), id, 'idle');
    // The removal also deletes the link, so the next child takes its index.
    if (child) this.#apply(child, 'idle');
    else task.skipped++;
    return true;
  }

  /** Returns the child with this id, if the change applies to it. */
  #affected(parent: string, id: string, change: Change): ClaimableJob | undefined {
    const job = this.#store.get(id);
    if (!job?.parent || jobKeyOf(job.parent) !== parent) return undefined;
    return change === 'idle' && (this.#store.isLocked(job) || job.isFinished) ? undefined : job;
  }

  #apply(job: ClaimableJob, change: Change): void {
    const store = this.#store;
    if (change === 'removed') removeJob(store, job, { children: change, hasEvent: true });
    else if (change === 'idle')
      removeJob(store, job, { change: 'removed', children: change, hasEvent: true });
    else {
      job.isOrphan = true;
      store.save(job);
    }
  }

  #send(queue: string, parent: string, id: string, change: Change): void {
    const key = `${queue} ${change} ${parent}`;
    const message: Task<'parent'> = this.#messages.get(key)?.message ?? {
      type: 'parent',
      parent,
      ids: [],
      change,
    };
    this.#messages.set(key, { queue, message });
    if (message.ids.push(id) === MESSAGE_IDS_MAX) this.#sendMessages();
  }

  #sendMessages(): void {
    for (const { queue, message } of this.#messages.values()) this.#store.send(queue, message);
    this.#messages.clear();
  }
}
