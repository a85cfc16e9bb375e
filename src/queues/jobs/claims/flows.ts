/** Applies the messages between the jobs of a flow. Those to a parent take the same path within a queue as between queues. */

import type { AddResult, ChangeArgs, FlowMessage } from '../../protocol/job-calls.ts';
import { jobKeyOf, parseJobKey } from '../../protocol/job-tracking.ts';
import { addJobs } from './adding.ts';
import { CascadeSlice } from './cascade-slice.ts';
import type { ClaimStore } from './claim-store.ts';
import type { ClaimableJob } from './claimable-job.ts';
import { delay, enqueue } from './waiting.ts';

type Message<Type> = Extract<FlowMessage, { type: Type }>;

export const hasPendingChildren = (store: ClaimStore, job: ClaimableJob): boolean =>
  job.missingChildren > 0 || store.children.count(job, 'pending') > 0;

/** Applies the messages that this queue has sent to itself, and as many of the call's tasks as the slice allows. */
export function settle(store: ClaimStore, takesStored = false): void {
  receiveOwn(store);
  if (!store.cascades.isPending) return;
  const slice = new CascadeSlice(store, takesStored);
  while (slice.hasNext) {
    slice.step();
    receiveOwn(store);
  }
  slice.end();
}

function receiveOwn(store: ClaimStore): void {
  if (store.inbox.length === 0) return;
  for (const message of store.inbox) receive(store, message);
  store.inbox.length = 0;
}

/** Applies the messages of another queue that are new. */
export function deliver(store: ClaimStore, { from, messages }: ChangeArgs<'deliver'>): [string, AddResult][] {
  const results: [string, AddResult][] = [];
  for (const [stamp, message] of messages) {
    if (stamp <= (store.received.get(from) ?? 0)) continue;
    store.received.set(from, stamp);
    for (const [at, result] of receive(store, message).entries()) {
      const { queue = store.rules.queue, id = '' } = (message as Message<'add'>).jobs[at] ?? {};
      if (result !== null && result !== id) results.push([jobKeyOf({ queue, id }), result]);
    }
    settle(store);
  }
  return results;
}

function receive(store: ClaimStore, message: FlowMessage): AddResult[] {
  if (message.type === 'add') return addJobs(store, message.jobs);
  if (message.type === 'child') onChild(store, message);
  else store.cascades.add(message);
  return [];
}

function onChild(store: ClaimStore, { id, child, change, text, onFailure }: Message<'child'>): void {
  const parent = store.get(id);
  const state = parent && store.children.stateOf(parent, child);
  if (!parent) return;
  const isPending = change === 'added' || change === 'retried';
  if (change === 'added' || (isPending && state)) store.link(parent, child, 'pending');
  if (isPending || state !== 'pending' || (change === 'failed' && !onFailure)) return;
  if (change === 'completed') store.link(parent, child, 'completed', text);
  else if (change !== 'failed' || onFailure === 'remove') store.link(parent, child, undefined);
  else if (onFailure === 'fail') failWith(store, parent, child);
  else store.link(parent, child, 'ignored', text);
  // A parent must not run as if a child that it never got had completed.
  if (parent.state !== 'waiting-children' || change === 'rejected') return;
  if (hasPendingChildren(store, parent) && !(change === 'failed' && onFailure === 'continue')) return;
  if (change !== 'discarded') resume(store, parent);
  else if (parseJobKey(child).queue === store.rules.queue) store.cascades.add({ type: 'discard', id });
  else if (parent.delayMs > 0) resume(store, parent);
  // BullMQ emits no event for a parent that `clean`, `drain` or `obliterate` releases.
  else store.move(parent, 'waiting', parent.priority === 0);
}

function resume(store: ClaimStore, parent: ClaimableJob): void {
  if (parent.delayMs > 0) delay(store, parent, parent.delayMs, store.callMs + store.rules.delayMarginMs());
  else enqueue(store, parent, 'waiting-children', parent.priority === 0);
}

/** A worker fails the parent, so that the failure has its events, its retention and its effect on the next parent. */
function failWith(store: ClaimStore, parent: ClaimableJob, child: string): void {
  const { state } = parent;
  store.link(parent, child, 'failed');
  if (state === 'failed') return;
  parent.failsFor = child;
  store.save(parent);
  if (state === 'delayed') parent.delayMs = 0;
  if (state === 'delayed' || state === 'waiting-children') resume(store, parent);
}

/** Takes a job out of its flow. */
export function leaveParent(store: ClaimStore, job: ClaimableJob): void {
  const { parent } = job;
  if (parent)
    store.send(parent.queue, { type: 'child', id: parent.id, child: store.keyOf(job), change: 'removed' });
  job.parent = undefined;
  store.save(job);
}
