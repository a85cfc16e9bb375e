/** Turns a tree of jobs into the one command that adds them all. */

import { asError } from '../../platform/as-error.ts';
import { childIdOf } from '../../protocol/job-tracking.ts';
import {
  contentBytesOf,
  FLOW_LIMITS,
  JOB_COMMAND,
  type JobCommandInput,
} from '../../protocol/messages/update-jobs.ts';
import { ClientError } from '../errors.ts';
import { copied, RecordSerializer } from '../producer/record-serializer.ts';
import { string } from '../serde.ts';
import type { QueueWriteOptions } from './add-types.ts';
import type { QueueContext } from './context.ts';
import type { AddedFlow, Flow, FlowChild, FlowIds } from './flow-types.ts';
import {
  checkHeaders,
  checkOptions,
  checkValue,
  invalidJob,
  timingOf,
  trackedId,
  withoutTracking,
} from './job-options.ts';
import { tracedAdd } from './traced-add.ts';
import type { TrackedJobs } from './tracked-jobs.ts';

/** Returns the context of the queue that a job names. */
export type QueueResolver = (queue: NonNullable<FlowChild['queue']>) => Promise<QueueContext>;

interface FlowNode {
  readonly job: FlowChild;
  readonly queue: FlowChild['queue'];
  /** The index of the parent, or -1. */
  readonly parent: number;
}

export class FlowAdder<V> {
  readonly #context: QueueContext<V>;
  readonly #tracked: TrackedJobs<unknown>;
  readonly #resolve: QueueResolver;

  constructor(context: QueueContext<V>, tracked: TrackedJobs<unknown>, resolve: QueueResolver) {
    this.#context = context;
    this.#tracked = tracked;
    this.#resolve = resolve;
  }

  async add(flow: Flow<V>, options: QueueWriteOptions): Promise<AddedFlow> {
    checkOptions('write', options);
    const token = this.#tracked.newToken();
    const nodes: FlowNode[] = [];
    const { children } = flatten(flow, undefined, -1, token, 1, nodes);
    const { jobId, replace = false } = flow;
    if (replace && jobId === undefined) throw invalidJob('replace requires a jobId');
    const id = jobId === undefined ? token : trackedId(jobId);
    const contexts = new Map<FlowChild['queue'], QueueContext>([[undefined, this.#context as QueueContext]]);
    const serializers = new Map<QueueContext, RecordSerializer<string, unknown>>();
    const jobs: NonNullable<JobCommandInput['jobs']>[number][] = [];
    await this.#context.ensure('status');
    for (const { job, queue, parent } of nodes) {
      const context = contexts.get(queue) ?? (await this.#resolve(queue ?? ''));
      contexts.set(queue, context);
      const serializer =
        serializers.get(context) ??
        new RecordSerializer<string, unknown>(
          { key: string, value: context.value } as never,
          context.cluster.runtime,
        );
      serializers.set(context, serializer);
      const { name, topics } = context;
      const { priority = 'normal' } = job;
      const timing = timingOf(job);
      const roles = [
        priority,
        'dead',
        ...(timing.delayMs + timing.dueAt > 0 ? (['delayed'] as const) : []),
      ] as const;
      await Promise.all([...roles.map((role) => context.ensure(role)), serializer.prepare(name)]);
      const { key, value, headers = [] } = serialized(serializer, name, job);
      checkHeaders(headers);
      jobs.push({
        queue: name,
        topic: topics[priority],
        key,
        value,
        headers: [...withoutTracking(headers)],
        ...timing,
        parent,
        name: job.name ?? null,
      });
    }
    const command = { type: JOB_COMMAND.add, id, token, replace, jobs };
    const { duplicate } = await tracedAdd(this.#context.cluster.runtime, command, async (traced) => {
      if (contentBytesOf(traced) > FLOW_LIMITS.bytes)
        throw invalidJob(
          `the jobs of a flow may have ${FLOW_LIMITS.bytes} bytes together, not ${contentBytesOf(traced)}`,
        );
      await this.#tracked.allow(new Set(jobs.map(({ queue }) => queue)));
      return await this.#tracked.add(traced, options);
    });
    return { id, duplicate, children: duplicate ? [] : children };
  }
}

/** Validates a job and its descendants, and lists each before its children. Values are copied, as the caller may change them. */
function flatten(
  job: FlowChild,
  inherited: FlowChild['queue'],
  parent: number,
  token: string,
  depth: number,
  nodes: FlowNode[],
): FlowIds {
  checkOptions(parent < 0 ? 'flow' : 'child', job);
  checkValue(job.value);
  const { children = [], queue = inherited } = job;
  if (depth > FLOW_LIMITS.depth) throw invalidJob(`a flow may have at most ${FLOW_LIMITS.depth} levels`);
  if (nodes.length === FLOW_LIMITS.jobs) throw invalidJob(`a flow may have at most ${FLOW_LIMITS.jobs} jobs`);
  const index = nodes.push({ job: { ...job, ...kept(job) }, queue, parent }) - 1;
  return {
    id: token,
    children: children.map((child, at) =>
      flatten(child, queue, index, childIdOf(token, at), depth + 1, nodes),
    ),
  };
}

function kept({ value, headers }: FlowChild): Pick<FlowChild, 'value' | 'headers'> {
  try {
    return copied({ value, headers });
  } catch {
    // A circular value cannot be copied. Its serializer reports the better error.
    return { value, headers };
  }
}

function serialized(
  serializer: RecordSerializer<string, unknown>,
  topic: string,
  { key, value, headers }: FlowChild,
) {
  try {
    return copied(serializer.serialize({ topic, key: key ?? null, value, ...(headers && { headers }) }, 0));
  } catch (cause) {
    const message = `a job for ${topic} cannot be serialized: ${asError(cause).message}`;
    throw new ClientError('SERIALIZATION_FAILED', message, { cause });
  }
}
