/**
 * Runs the calls on claimable jobs for a caller that may only add. Other clients carry the jobs of a flow between its
 * queues themselves. That reveals and can forge the messages of every flow, so for an adder the node does it.
 */

import type { RequestOf, ResponseOf } from '../../core/protocol/api.ts';
import { errorFor, KafkaError } from '../../core/protocol/errors/errors.ts';
import { CreateTopics } from '../../core/protocol/messages/create-topics.ts';
import {
  parseQueueTopic,
  queueTopicConfigs,
  queueTopicNames,
} from '../../core/protocol/topics/queue-names.ts';
import { autoCreateTopics, deniedForCreation } from '../../core/server/apis/auto-creation.ts';
import type { BrokerContext } from '../../core/server/apis/context.ts';
import type { RequestContext } from '../../core/server/apis/request-context.ts';
import type { JobAccess } from '../access/job-access.ts';
import { failureText } from '../jobs/claims/claim-table.ts';
import { parseJson } from '../jobs/job-format.ts';
import { excessOfJobs, withKeptMin } from '../metadata/additions.ts';
import { jobCallActionOf } from '../protocol/job-actions.ts';
import {
  type AddResult,
  type ChangeArgs,
  JOB_CHANGES,
  type JobChangeResults,
  type NewJob,
} from '../protocol/job-calls.ts';
import { jobKeyOf, statusTopicOf } from '../protocol/job-tracking.ts';
import {
  type CallBatch,
  type EncodedCall,
  FAILURE_MARK,
  RunJobCalls,
} from '../protocol/messages/job-calls.ts';

type Response = ResponseOf<typeof RunJobCalls>;

interface Adder {
  readonly context: BrokerContext;
  readonly from: RequestContext;
  readonly access: JobAccess;
}

interface CheckedCall {
  readonly call: EncodedCall;
  readonly jobs: readonly NewJob[];
  /** Replaces the result. */
  readonly failure?: string;
}

/** The messages from one queue to another. `hop` counts the routes that a job has travelled before. */
interface Route {
  readonly hop: number;
  readonly from: string;
  readonly to: string;
}

/** Takes the place of a call that must not run, so that a retried batch finds its results in the same order. */
const NO_CHANGE = { name: 'configure', args: '{"settings":[]}' };
const HOPS_MAX = 32;
const TIMEOUT_MS = 5_000;

export async function runAdderCalls(
  adder: Adder,
  { topic, batches }: RequestOf<typeof RunJobCalls>,
  run: (batches: readonly CallBatch[]) => Promise<Response>,
): Promise<Response> {
  const own = parseQueueTopic(topic).queue;
  const checked = batches.map(({ calls }) => calls.map((call) => check(adder.access, own, call)));
  const response = await run(
    batches.map(({ session, sequence }, at) => ({
      // The session of a worker would repeat its last results, which contain jobs.
      session: session && `+${session}`,
      sequence,
      calls: checked[at]?.map(({ call }) => call) ?? [],
    })),
  );
  const outcomes = response.batches.map(({ results }, at) =>
    (checked[at] ?? []).slice(0, results.length).map(({ jobs, failure }, index) => {
      const text = failure ?? (results[index] as string);
      return { text, jobs: text.startsWith('[') ? jobs : [] };
    }),
  );
  const routes = routesOf(
    own,
    outcomes.flat().flatMap(({ jobs }) => jobs),
  );
  const nowMs = batches[0]?.calls[0]?.nowMs ?? 0;
  const renamed = new Map<string, AddResult>();
  // After a failure, the client repeats its batches, which then only brings it here again.
  for (const route of routes) await carry(adder, route, nowMs, renamed);
  const resultOf = ({ text, jobs }: (typeof outcomes)[number][number]) => {
    if (renamed.size === 0 || jobs.length === 0) return text;
    const results: AddResult[] = JSON.parse(text);
    return JSON.stringify(
      jobs.map(({ queue = own, id = '' }, at) => results[at] ?? renamed.get(jobKeyOf({ queue, id })) ?? null),
    );
  };
  return { ...response, batches: outcomes.map((each) => ({ results: each.map(resultOf) })), outboxes: [] };
}

function check(access: JobAccess, own: string, call: EncodedCall): CheckedCall {
  const skipped = { call: { ...call, ...NO_CHANGE }, jobs: [] };
  try {
    if (jobCallActionOf(call) !== 'add') throw access.ofExcess(`send the call ${JSON.stringify(call.name)}`);
    // Each Queue announces its version and the length of the event stream, which would trim the events of others.
    if (call.name !== 'add') return skipped;
    const { data } = JOB_CHANGES.add.safeParse(parseJson(call.args));
    // The owner applies the same schema, and words the error.
    if (!data) return { call, jobs: [] };
    const { jobs, isDryRun } = data;
    const isDeep = routesOf(own, jobs).some(({ hop }) => hop >= HOPS_MAX);
    const denial = access.ofExcess(
      isDeep ? `add a flow that changes its queue more than ${HOPS_MAX} times` : excessOfJobs(own, jobs),
    );
    if (denial) throw denial;
    const args = JSON.stringify({
      jobs: jobs.map((job) => ({ ...withKeptMin(job), onlyAdds: true })),
      isDryRun,
    });
    return { call: { ...call, args }, jobs: isDryRun ? [] : jobs };
  } catch (error) {
    return { ...skipped, failure: failureText(error) };
  }
}

/** Returns the distinct routes of whole flows, in the order in which their jobs travel. */
function routesOf(own: string, jobs: readonly NewJob[]): Route[] {
  const hops = new Map<string, number>();
  const routes = new Map<string, Route>();
  for (const { queue: to = own, id = '', parent, children } of jobs) {
    const from = parent?.queue ?? own;
    const hop = (parent && hops.get(jobKeyOf(parent))) ?? 0;
    if (children) hops.set(jobKeyOf({ queue: to, id }), from === to ? hop : hop + 1);
    if (from !== to) routes.set(`${hop} ${from} ${to}`, { hop, from, to });
  }
  return [...routes.values()].sort((a, b) => a.hop - b.hop);
}

/** Delivers the messages that a route has now. `renamed` gets the results of the jobs that have not got their own id. */
async function carry(
  adder: Adder,
  { from, to }: Route,
  nowMs: number,
  renamed: Map<string, AddResult>,
): Promise<void> {
  // A repeated batch has not run, so nothing else has checked the queues that it names.
  const denial = adder.access.ofWrite(statusTopicOf(to));
  if (denial) throw denial;
  await ensureQueue(adder, to, from);
  const read = (delivered: number) => send(adder.context, from, 'outbox', { to, delivered }, nowMs);
  let { messages, lastStamp } = await read(0);
  while ((messages[0]?.[0] ?? Number.NaN) <= lastStamp) {
    for (const [key, result] of await send(adder.context, to, 'deliver', { from, messages }, nowMs))
      renamed.set(key, result);
    ({ messages } = await read(messages.at(-1)?.[0] ?? 0));
  }
}

/** Creates a missing queue as BullMQ's backend would, with as many replicas as the queue `beside` has. */
async function ensureQueue({ context, from }: Adder, queue: string, beside: string): Promise<void> {
  for (const part of ['normal', 'status'] as const) {
    const name = queueTopicNames(queue)[part];
    const image = context.image();
    if (image.topicByName(name)) continue;
    const model = image.topicByName(queue) ?? image.topicByName(beside);
    const topic = {
      name,
      numPartitions: 1,
      replicationFactor: model?.partitions[0]?.replicas.length ?? -1,
      allowsOffline: true,
      assignments: [],
      configs: Object.entries(queueTopicConfigs(queue, part)).map(([name, value]) => ({
        name,
        value: `${value}`,
      })),
    };
    if (deniedForCreation(context, [topic], from).length > 0)
      throw new KafkaError(
        'TOPIC_AUTHORIZATION_FAILED',
        context.access.explain(from, 'create', 'topic', name),
      );
    const { failures, violations } = await autoCreateTopics(CreateTopics, context, [topic], from);
    if (failures.length > 0)
      throw new KafkaError(
        violations?.size ? 'POLICY_VIOLATION' : 'LEADER_NOT_AVAILABLE',
        `the queue ${queue} cannot be created: ${failures}`,
      );
    await context.catchUp.confirm();
  }
}

async function send<Name extends 'outbox' | 'deliver'>(
  { image, flows }: BrokerContext,
  queue: string,
  name: Name,
  args: ChangeArgs<Name>,
  nowMs: number,
): Promise<JobChangeResults[Name]> {
  const topic = statusTopicOf(queue);
  const leader = image().topicByName(topic)?.partitions[0]?.leader ?? -1;
  const batches = [{ session: '', sequence: 0, calls: [{ name, args: JSON.stringify(args), nowMs }] }];
  const response =
    leader < 0 ? undefined : await flows.send(leader, RunJobCalls, { topic, batches }, TIMEOUT_MS);
  const text = response?.batches[0]?.results[0];
  if (text === undefined) throw new KafkaError('LEADER_NOT_AVAILABLE', `the queue ${queue} is unavailable`);
  if (text.startsWith(FAILURE_MARK))
    throw errorFor(...(JSON.parse(text.slice(FAILURE_MARK.length)) as [number, string]));
  return JSON.parse(text);
}
