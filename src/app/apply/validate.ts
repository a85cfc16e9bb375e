/** Finds the steps of a plan that would be rejected, so that a run does not stop after its first changes. */

import type { Odradek } from '../../client/node.ts';
import { AdminCalls } from '../../core/client/admin/calls.ts';
import { alterConfigs } from '../../core/client/admin/configs.ts';
import { check, isUnknownTopic } from '../../core/client/admin/retry.ts';
import { createPartitions, creationOf } from '../../core/client/admin/topic-changes.ts';
import { isRetriable } from '../../core/client/errors.ts';
import { asError } from '../../core/platform/as-error.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { CreateTopics } from '../../core/protocol/messages/create-topics.ts';
import { checkOptions, scheduleInstructions } from '../../queues/client/adding/job-options.ts';
import { loadCron, nextTick } from '../../queues/scheduler/cron.ts';
import type { ScheduleModel } from '../model.ts';
import { inParallel } from './execute.ts';
import { configsOf, groupChangesOf } from './perform.ts';
import type { Step } from './types.ts';

/** Topics are validated together, so that they also count together, but well below the limit of one request. */
const PARTITIONS_PER_REQUEST = 1_000;
/** A principal may check a plan that it could not execute, and a topic may have been created since it was listed. */
const NO_VERDICT = /_AUTHORIZATION_FAILED$|^TOPIC_ALREADY_EXISTS$/;

type Creation = Step & { type: 'create' };
type Rejections = Map<Step, string>;

/** Returns a problem for each such step, in the order of the plan. */
export async function rejectionsOf(
  client: Odradek,
  steps: readonly Step[],
  signal: AbortSignal | undefined,
): Promise<string[]> {
  const calls = new AdminCalls(client.internalCluster(), { signal });
  const found: Rejections = new Map();
  await inParallel(batchesOf(steps.filter((step) => step.type === 'create')), (batch) =>
    validateCreations(calls, batch, found),
  );
  await inParallel(steps, async (step) => {
    const problem =
      step.type === 'schedule'
        ? await scheduleProblem(step.schedule, calls.cluster.runtime.clock.wallMs())
        : await validateChange(calls, step).then(() => undefined, reasonOf);
    if (problem) found.set(step, problem);
  });
  return steps.flatMap((step) =>
    'part' in step && found.has(step)
      ? `The ${step.part.kind} ${step.part.name} cannot be applied: ${found.get(step)}.`
      : [],
  );
}

/** @throws the error unless it is the cluster's verdict on a step */
function reasonOf(error: unknown): string | undefined {
  if (!(error instanceof KafkaError) || isRetriable(error) || isUnknownTopic(error)) throw error;
  return NO_VERDICT.test(error.code) ? undefined : error.message;
}

function batchesOf(creations: readonly Creation[]): Creation[][] {
  const batches: Creation[][] = [];
  let size = Number.POSITIVE_INFINITY;
  for (const step of creations) {
    const { partitions = -1 } = step.topic;
    // The cluster's default is not known here.
    const count = partitions < 0 ? PARTITIONS_PER_REQUEST / 10 : partitions;
    if (size + count > PARTITIONS_PER_REQUEST) size = 0;
    if (size === 0) batches.push([]);
    batches.at(-1)?.push(step);
    size += count;
  }
  return batches;
}

function validateCreations(calls: AdminCalls, batch: readonly Creation[], found: Rejections): Promise<void> {
  const topics = batch.map(({ topic }) => creationOf({ ...topic, allowsOffline: true }, []));
  const request = { topics, timeoutMs: calls.timeoutMs, validateOnly: true };
  return calls.retry(async (attempt) => {
    for (const result of (await calls.cluster.sendAny(CreateTopics, request, attempt)).topics)
      try {
        check(result);
      } catch (error) {
        const [step, reason] = [batch.find(({ topic }) => topic.name === result.name), reasonOf(error)];
        if (step && reason) found.set(step, reason);
      }
  });
}

async function validateChange(calls: AdminCalls, step: Step): Promise<void> {
  if (step.type === 'grow') return createPartitions(calls, step.topic, step.to, true);
  if (step.type !== 'alter' && step.type !== 'configure') return;
  const { name } = step.part;
  const [resource, changes] =
    step.type === 'alter' ? [{ topic: name }, step.changes] : [{ group: name }, groupChangesOf(step.changes)];
  if (changes.length > 0)
    await calls.retry((attempt) => alterConfigs(calls.cluster, resource, configsOf(changes), attempt, true));
}

async function scheduleProblem({ name, options }: ScheduleModel, nowMs: number): Promise<string | undefined> {
  await loadCron();
  const { cron: expression, timeZone = 'UTC' } = options;
  try {
    checkOptions('schedule', options);
    scheduleInstructions(name, options);
    const isDue = expression === undefined || nextTick({ expression, timeZone }, nowMs) !== undefined;
    return isDue ? undefined : 'it would never be due; correct its cron expression';
  } catch (error) {
    return asError(error).message;
  }
}
