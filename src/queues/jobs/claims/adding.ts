/** Adds claimable jobs: routes those of a flow to their queues, and applies ids and deduplication. */

import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import type { AddResult, NewJob, ParentLink, Tick } from '../../protocol/job-calls.ts';
import { jobKeyOf } from '../../protocol/job-tracking.ts';
import type { ClaimStore } from './claim-store.ts';
import type { ClaimableJob, Content } from './claimable-job.ts';
import { removeJob } from './removal.ts';
import { delay, enqueue } from './waiting.ts';

type Deduplication = NonNullable<NewJob['deduplication']>;

/** Returns the limit of the values of one call, and of the headers of one job. */
export const addedBytesMax = ({ rules }: ClaimStore): number => Math.floor(rules.maxMessageBytes() / 4);

/** @throws KafkaError if a job is too large */
export function checkJobs(store: ClaimStore, jobs: readonly NewJob[]): void {
  let chars = 0;
  for (const { value, headers = [] } of jobs) {
    store.checkSize("a job's value", value, 'value');
    chars += value.length + checkHeaders(store, headers);
  }
  // They may travel to another queue as one record.
  if (jobs.length > 1 && chars > addedBytesMax(store))
    throw new KafkaError(
      'MESSAGE_TOO_LARGE',
      `the jobs of one call have ${chars} characters, which is more than 1/4 of max.message.bytes of ${store.rules.queue}.status`,
    );
}

/** Returns the length of all headers. @throws KafkaError if they are too large together */
export function checkHeaders(store: ClaimStore, headers: Content['headers']): number {
  let text = '';
  for (const [key, value] of headers) text += key + value;
  store.checkSize("a job's options and headers", text, 'value');
  return text.length;
}

/**
 * Adds jobs in order, and forwards those of other queues. A job follows its parent there, so a parent always exists
 * before its child can finish.
 */
export function addJobs(store: ClaimStore, jobs: readonly NewJob[]): AddResult[] {
  const own = store.rules.queue;
  const routes = new Map<string, string>();
  const forwarded = new Map<string, NewJob[]>();
  /** The duplicates of a caller that only adds, and their descendants. */
  const dropped = new Set<string>();
  const results = jobs.map((given): AddResult => {
    const { queue = own, id, parent } = given;
    if (parent && dropped.has(jobKeyOf(parent))) {
      dropped.add(jobKeyOf({ queue, id: id ?? '' }));
      return id ?? null;
    }
    let job = given;
    let to = parent && routes.get(jobKeyOf(parent));
    if (!to && parent?.queue === own && job.route !== 'linked') {
      const known = store.get(parent.id);
      if (!known) return { conflict: 'missing-parent' };
      if (job.route && id !== undefined) {
        known.missingChildren = Math.max(0, known.missingChildren - 1);
        store.link(known, jobKeyOf({ queue, id }), 'pending');
        store.save(known);
        job = { ...given, route: 'linked' };
      }
    }
    to ??= job.route === 'parent' && parent && parent.queue !== own ? parent.queue : queue;
    if (to === own) {
      const isDuplicate = job.onlyAdds && id !== undefined && store.hasId(id);
      const result = addJob(store, job);
      if (job.onlyAdds && id !== undefined && (isDuplicate || result !== id))
        dropped.add(jobKeyOf({ queue, id }));
      return result;
    }
    if (id !== undefined && job.children) routes.set(jobKeyOf({ queue, id }), to);
    if (!forwarded.has(to)) forwarded.set(to, []);
    forwarded.get(to)?.push({ ...job, queue });
    return null;
  });
  for (const [to, each] of forwarded) store.send(to, { type: 'add', jobs: each });
  return results;
}

function addJob(store: ClaimStore, given: NewJob): AddResult {
  const { counters } = store;
  const { parent, deduplication } = given;
  do counters.id++;
  while (given.id === undefined && store.hasId(String(counters.id)));
  const { id = String(counters.id) } = given;
  if (given.id !== undefined && store.hasId(id)) return addDuplicate(store, id, given);
  const holder = deduplication && deduplicate(store, id, given, deduplication);
  if (holder !== undefined) {
    if (parent && given.route === 'linked') tellParent(store, id, parent, 'removed');
    return holder;
  }
  createJob(store, id, given);
  if (parent && given.route !== 'linked') tellParent(store, id, parent, 'added');
  return id;
}

export function createJob(store: ClaimStore, id: string, given: NewJob, tick?: Tick): void {
  const { delayMs = 0, priority = 0, children = 0, isLifo } = given;
  const job = store.create(id, given);
  job.delayMs = delayMs;
  job.priority = priority;
  job.isLifo = isLifo;
  job.parent = given.parent;
  job.deduplicationId = given.deduplication?.id;
  job.missingChildren = children;
  job.tick = tick;
  store.events.add(['added', id, 'name', job.name]);
  if (children > 0) {
    store.move(job, 'waiting-children');
    store.events.add(['waiting-children', id]);
  } else if (delayMs > 0) delay(store, job, delayMs, job.addedAt);
  else enqueue(store, job, undefined, isLifo && priority === 0);
}

function tellParent(
  store: ClaimStore,
  id: string,
  parent: ParentLink,
  change: 'added' | 'completed' | 'removed' | 'rejected',
  text?: string,
): void {
  store.send(parent.queue, { type: 'child', id: parent.id, child: store.keyOf({ id }), change, text });
}

/** The job that has the id stays as it is, but joins the flow of the new one unless it has another parent. */
function addDuplicate(
  store: ClaimStore,
  id: string,
  { parent, route, children, onlyAdds }: NewJob,
): AddResult {
  const job = onlyAdds ? undefined : store.get(id);
  if (job && children) {
    job.missingChildren = children;
    store.save(job);
  }
  if (parent && (!job || hasOtherParent(store, job, parent))) {
    if (route === 'linked') tellParent(store, id, parent, 'rejected');
    return { conflict: 'other-parent' };
  }
  if (job && parent) {
    job.parent = parent;
    job.isOrphan = false;
    store.save(job);
    if (route !== 'linked') tellParent(store, id, parent, 'added');
    if (job.state === 'completed') tellParent(store, id, parent, 'completed', job.result ?? 'null');
  }
  store.events.add(['duplicated', id]);
  return id;
}

function hasOtherParent(store: ClaimStore, { parent, isOrphan }: ClaimableJob, wanted: ParentLink): boolean {
  if (!parent || jobKeyOf(parent) === jobKeyOf(wanted)) return false;
  return parent.queue === store.rules.queue ? store.get(parent.id) !== undefined : !isOrphan;
}

/** Returns the entry of a deduplication id that is in use. */
export function deduplicationOf(
  store: ClaimStore,
  id: string,
): ReturnType<ClaimStore['deduplications']['get']> {
  const entry = store.deduplications.get(id);
  const isInUse =
    entry?.untilMs === undefined ? entry && store.get(entry.jobId) : entry.untilMs > store.rules.nowMs();
  return isInUse ? entry : undefined;
}

/** Returns the id of the job that makes this one needless. Otherwise this one gets the deduplication id. */
function deduplicate(store: ClaimStore, id: string, given: NewJob, rule: Deduplication): string | undefined {
  const { deduplications, events } = store;
  const entry = deduplicationOf(store, rule.id);
  const untilMs =
    rule.ms && !rule.keepsLast ? store.rules.nowMs() + store.rules.delayMarginMs() + rule.ms : undefined;
  const holder = entry && store.get(entry.jobId);
  const announce = (jobId: string, other: string) =>
    events.add(['deduplicated', jobId, 'deduplicationId', rule.id, 'deduplicatedJobId', other]);
  if (!entry || (rule.replaces && holder?.state === 'delayed')) {
    if (holder) {
      removeJob(store, holder, { change: 'removed', hasEvent: true });
      announce(id, holder.id);
    }
    const keepsTime = entry && untilMs !== undefined && !rule.extends;
    deduplications.set(rule.id, { jobId: id, untilMs: keepsTime ? entry.untilMs : untilMs });
    return undefined;
  }
  const { jobId } = entry;
  const isKept = rule.keepsLast && holder?.state === 'running';
  if (isKept) deduplications.set(rule.id, { jobId, next: { ...given, id } });
  else if (rule.extends && rule.ms && !rule.replaces) deduplications.set(rule.id, { ...entry, untilMs });
  if (isKept || !rule.replaces) announce(jobId, id);
  if (rule.reschedules && holder?.state === 'delayed')
    delay(store, holder, given.delayMs ?? 0, given.addedAt);
  // The id that the duplicate has consumed is part of its event, or of the job that follows.
  store.saveCounters();
  return jobId;
}

/** Frees the deduplication id of a job that has finished, and adds the duplicate that was kept for afterwards. */
export function endDeduplication(store: ClaimStore, { id, deduplicationId = '' }: ClaimableJob): void {
  const { jobId, untilMs, next } = store.deduplications.get(deduplicationId) ?? {};
  if (jobId !== id || untilMs !== undefined) return;
  store.deduplications.delete(deduplicationId);
  if (next) addJob(store, { ...next, id: next.id === id ? undefined : next.id, addedAt: store.callMs });
}
