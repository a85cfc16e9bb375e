/** Turns a tree of jobs into the one command that adds them all, as a flow or to one. */

import { ClientError } from '../../../core/client/errors.ts';
import { held } from '../../../core/client/producer/held-value.ts';
import { copied, type IdCheck, RecordSerializer } from '../../../core/client/producer/record-serializer.ts';
import { string } from '../../../core/client/serde.ts';
import { bounded, throwIfAborted } from '../../../core/client/waiting.ts';
import type { WriteDeadline } from '../../../core/client/write-deadline.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { childIdOf } from '../../protocol/job-tracking.ts';
import {
  contentBytesOf,
  FLOW_LIMITS,
  JOB_COMMAND,
  type JobCommandInput,
} from '../../protocol/messages/update-jobs.ts';
import type { QueueAddOptions } from '../adding/add-types.ts';
import {
  checkHeaders,
  checkOptions,
  checkValue,
  invalidJob,
  lookupId,
  placeOf,
  storedOptionsOf,
  timingOf,
  trackedId,
  withName,
  withoutTracking,
} from '../adding/job-options.ts';
import type { QueueContext } from '../context.ts';
import type { DeclaredQueues } from '../guard.ts';
import type { AddChildrenOptions, AddedFlow, Flow, FlowChild, FlowIds } from './flow-types.ts';
import { SERDE_HEADER } from './job-content.ts';
import { tracedAdd } from './traced-add.ts';
import type { Holder, TrackedJobs } from './tracked-jobs.ts';

/** Returns the context of the queue that a job names. */
export type QueueResolver = (queue: NonNullable<FlowChild['queue']>) => Promise<QueueContext>;

interface FlowNode {
  readonly job: FlowChild;
  /** Returns the value and the headers as they were at the call. */
  readonly content: () => Pick<FlowChild, 'value' | 'headers'>;
  readonly queue: FlowChild['queue'];
  /** The `inheritKey` of the job, or else that of its parent. */
  readonly inheritKey: boolean | undefined;
  /** The index of the parent, or -1. */
  readonly parent: number;
  /** The root has the depth 1. */
  readonly depth: number;
}

const IN_PARTS = ' at a time; set open, and add the rest with addChildren';
const SERDE_MARK = { key: SERDE_HEADER, value: null };

export class FlowAdder<V> {
  readonly #context: QueueContext<V>;
  readonly #tracked: TrackedJobs<unknown>;
  readonly #resolve: QueueResolver;
  readonly #declared: DeclaredQueues | undefined;

  constructor(
    context: QueueContext<V>,
    tracked: TrackedJobs<unknown>,
    resolve: QueueResolver,
    declared: DeclaredQueues | undefined,
  ) {
    this.#context = context;
    this.#tracked = tracked;
    this.#resolve = resolve;
    this.#declared = declared;
  }

  async add(flow: Flow<V>, options: QueueAddOptions, deadline?: WriteDeadline): Promise<AddedFlow> {
    checkOptions('timed', options);
    const { transaction, signal } = options;
    const token = this.#tracked.newToken();
    const nodes: FlowNode[] = [];
    this.#flatten(flow, -1, 1, nodes);
    const { jobId, replace = false } = flow;
    if (replace && jobId === undefined) throw invalidJob('replace requires a jobId');
    const id = jobId ?? token;
    const { duplicate } = await this.#send({ type: JOB_COMMAND.add, id, token, replace }, nodes, {
      transaction,
      signal,
      deadline,
    });
    return { id, duplicate, children: duplicate ? [] : idsOf(nodes, 1, token, 0) };
  }

  async addChildren(
    id: string,
    children: readonly FlowChild[],
    options: AddChildrenOptions,
    deadline?: WriteDeadline,
  ): Promise<FlowIds[]> {
    checkOptions('children', options);
    if (!Array.isArray(children)) throw invalidJob('addChildren expects an array of jobs, [{ value }, ...]');
    const nodes: FlowNode[] = [];
    for (const child of children) this.#flatten(child, -1, 2, nodes);
    const notFound = () =>
      new ClientError(
        'JOB_NOT_FOUND',
        `${this.#context.name} has no unfinished tracked job ${id}; it may have failed with an earlier child`,
      );
    const [parent] = await bounded(this.#context.cluster, options, ({ signal }) =>
      this.#tracked
        .topicOf()
        .until(signal)
        .read([lookupId(id)]),
    );
    if (!parent) throw notFound();
    const { queue } = parent.status;
    const own =
      queue === this.#context.name ? nodes : nodes.map((node) => ({ ...node, queue: node.queue ?? queue }));
    const command = {
      type: JOB_COMMAND.addChildren,
      id,
      token: this.#tracked.newToken(),
      isOpen: options.open === true,
    };
    const { token, duplicate } = await this.#send(command, own, { signal: options.signal, deadline });
    if (duplicate) throw notFound();
    const end = token.lastIndexOf('.');
    return idsOf(nodes, 0, token.slice(0, end), Number(token.slice(end + 1)));
  }

  async #send(base: JobCommandInput, nodes: readonly FlowNode[], options: QueueAddOptions): Promise<Holder> {
    const contexts = new Map<FlowChild['queue'], QueueContext>([[undefined, this.#context as QueueContext]]);
    const serializers = new Map<QueueContext, RecordSerializer<string, unknown>>();
    const jobs: NonNullable<JobCommandInput['jobs']>[number][] = [];
    const isRoot = (node: FlowNode) => node.depth === 1;
    const needsRecords =
      base.type !== JOB_COMMAND.add ||
      nodes.some(
        (node) =>
          node.job.open ||
          storedOptionsOf(node.job) ||
          typeof node.job.priority === 'number' ||
          (!isRoot(node) && node.job.jobId),
      );
    await (needsRecords ? this.#tracked.ensureRecords() : this.#context.ensure('status'));
    const idChecks: (IdCheck | undefined)[] = [];
    const idCheck: IdCheck = () => idChecks.find((check) => check?.())?.();
    for (const node of nodes) {
      const { job, queue, parent } = node;
      if (typeof queue === 'string' && !contexts.has(queue)) await this.#declared?.checkOwner(queue);
      const context = contexts.get(queue) ?? (await this.#resolve(queue ?? ''));
      contexts.set(queue, context);
      const serializer =
        serializers.get(context) ??
        new RecordSerializer<string, unknown>(
          { key: string, value: context.value } as never,
          context.cluster.runtime,
        );
      if (!serializers.has(context)) idChecks.push(serializer.idCheck());
      serializers.set(context, serializer);
      const { name, topics } = context;
      const { role, priority } = placeOf(job);
      const timing = timingOf(job);
      const roles = [
        role,
        'dead',
        ...(timing.delayMs + timing.dueAt + (job.delayAfterChildrenMs ?? 0) > 0
          ? (['delayed'] as const)
          : []),
      ] as const;
      await Promise.all([...roles.map((each) => context.ensure(each)), serializer.prepare(name)]);
      const outdated = idCheck();
      if (outdated) throw outdated;
      const {
        key,
        value,
        headers = [],
      } = serialized(
        serializer,
        name,
        { ...job, ...node.content() },
        typeof queue === 'string' ? this.#declared : undefined,
      );
      checkHeaders(headers);
      jobs.push({
        queue: name,
        topic: topics[role],
        key,
        value,
        headers: [
          ...withName(withoutTracking(headers), job.name),
          ...(context.hasValueSerde && name !== this.#context.name ? [SERDE_MARK] : []),
        ],
        ...timing,
        parent,
        name: job.name ?? null,
        id: isRoot(node) ? null : (job.jobId ?? null),
        priority,
        options: storedOptionsOf(job),
        isOpen: job.open === true,
      });
    }
    const command = { ...base, jobs, idCheck };
    return await tracedAdd(this.#context.cluster.runtime, command, async (traced) => {
      if (contentBytesOf(traced) > FLOW_LIMITS.bytes)
        throw invalidJob(
          `the jobs of a flow may have ${FLOW_LIMITS.bytes} bytes together, not ${contentBytesOf(traced)}${IN_PARTS}`,
        );
      throwIfAborted(options.signal);
      await this.#tracked.allow(new Set(jobs.map(({ queue }) => queue)));
      // Its transaction may have ended, and the flow must not fail the next one.
      throwIfAborted(options.signal);
      return await this.#tracked.add(traced, options);
    });
  }

  /** Validates a job and its descendants, and lists each before its children. Values are copied, as the caller may change them. */
  #flatten(given: FlowChild, parent: number, depth: number, nodes: FlowNode[]): void {
    checkOptions(depth === 1 ? 'flow' : 'child', given);
    checkValue(given.value);
    const above = nodes[parent];
    const { children = [], queue: named, jobId, inheritKey = above?.inheritKey } = given;
    if (jobId !== undefined) trackedId(jobId);
    if (depth > FLOW_LIMITS.depth) throw invalidJob(`a flow may have at most ${FLOW_LIMITS.depth} levels`);
    if (nodes.length === FLOW_LIMITS.jobs)
      throw invalidJob(`a flow may have at most ${FLOW_LIMITS.jobs} jobs${IN_PARTS}`);
    const own = typeof named === 'string' && this.#declared ? this.#declared.nameOf(named) : named;
    const queue = own === undefined ? above?.queue : own;
    const job = { ...given, key: given.key === undefined && above ? this.#keyBelow(above) : given.key };
    const content = held({ value: job.value, headers: job.headers }, this.#context.value);
    const index = nodes.push({ job, content, queue, inheritKey, parent, depth }) - 1;
    for (const child of children) this.#flatten(child, index, depth + 1, nodes);
  }

  /** Returns the key of a child that has none of its own. */
  #keyBelow({ job: { key }, inheritKey }: FlowNode): FlowChild['key'] {
    if (key !== undefined && inheritKey === undefined)
      this.#context.cluster.warnOnce(
        `A flow of ${this.#context.name} has a key, but a child without one, to which the limits and the order of that key do not apply. Set inheritKey to true, or to false if that is intended`,
      );
    return inheritKey ? key : undefined;
  }
}

/** Returns the ids of the nodes from `start` on. The topmost of them follow the first `count` children of `token`. */
function idsOf(nodes: readonly FlowNode[], start: number, token: string, count: number): FlowIds[] {
  const top = { token, count, children: [] as FlowIds[] };
  const parents = new Map<number, typeof top>();
  for (let at = start; at < nodes.length; at++) {
    const { job, parent: index } = nodes[at] as FlowNode;
    const parent = parents.get(index) ?? top;
    const own = { token: childIdOf(parent.token, parent.count++), count: 0, children: [] };
    parent.children.push({ id: job.jobId ?? own.token, children: own.children });
    parents.set(at, own);
  }
  return top.children;
}

function serialized(
  serializer: RecordSerializer<string, unknown>,
  topic: string,
  { key, value: given, headers }: FlowChild,
  declared: DeclaredQueues | undefined,
) {
  try {
    const value = declared ? declared.valueIn(topic, given) : given;
    return copied(serializer.serialize({ topic, key: key ?? null, value, ...(headers && { headers }) }, 0));
  } catch (cause) {
    const message = `a job for ${topic} cannot be serialized: ${asError(cause).message}`;
    throw new ClientError('SERIALIZATION_FAILED', message, { cause });
  }
}
