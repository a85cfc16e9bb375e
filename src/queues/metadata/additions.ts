/**
 * Decides whether a write only adds a job, for the role `adder`. Many options of an addition change other jobs. Each
 * `excessOf` function returns what else a write would do, as the end of the sentence "... may not", or undefined.
 */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { readUtf8 } from '../../core/protocol/bytes/utf8.ts';
import type { CreateTopicsRequest } from '../../core/protocol/messages/create-topics.ts';
import { DEAD_LETTER_HEADER_PREFIX } from '../../core/protocol/topics/dead-letter-headers.ts';
import { JOB_TARGETS, parseQueueTopic, queueTopicConfigs } from '../../core/protocol/topics/queue-names.ts';
import type { Fields } from '../../core/security/admission.ts';
import type { Configured } from '../../core/security/config-references.ts';
import { DELAY_HEADER } from '../protocol/delay-headers.ts';
import { JOB_COMMAND_NAMES, jobCommandActionOf } from '../protocol/job-actions.ts';
import type { KeepRule, NewJob } from '../protocol/job-calls.ts';
import { JOB_NAME_HEADER, jobKeyOf } from '../protocol/job-tracking.ts';
import { JOB_COMMAND, type JobCommand } from '../protocol/messages/update-jobs.ts';

type NewTopic = CreateTopicsRequest['topics'][number];
type Headers = readonly { readonly key: string }[];

/** Kafka's AlterConfigOp.OpType for adding items to a list. */
const APPEND = 2;
/** Queues act on such headers: they name another job, its attempts, or the caller that gets a reply. */
const RESERVED_HEADERS = [
  'odradek.job.',
  'odradek.delay.',
  'odradek.reply.',
  'odradek.attempts',
  DEAD_LETTER_HEADER_PREFIX,
];
const { ms, until, target, key, nullValue, dedupMs } = DELAY_HEADER;
const JOB_HEADERS: readonly string[] = [JOB_NAME_HEADER, 'odradek.job.serde'];
const DELAYED_HEADERS: readonly string[] = [...JOB_HEADERS, ms, until, target, key, nullValue, dedupMs];
/** The id of a child starts with its root's token, so a freely chosen token could spell the id of another job. */
const GENERATED_TOKEN = /^[\w-]{22}-\d+$/;
/** A client may not know yet that its queue has got more replicas than this. */
const REPLICAS_REQUIRED_MAX = 3;
/** The least that the rule of an adder's job keeps. It applies to all finished jobs of the queue. */
const KEPT_MIN = { count: 1_000, ageMs: 86_400_000 };
/** BullMQ's workers read a job's options from this header, and ours from `options`. */
const BULLMQ_OPTIONS = 'bullmq.options';
const REPLACING = 'replace or reschedule a job';

/** True if a request creates a queue's topics with the configs that every client gives them, or links the queues of a flow. */
export function preparesQueue(api: string, request: Fields, image: MetadataImage): boolean {
  if (api === 'CreateTopics')
    return (request.topics as NewTopic[]).every((topic) => isStandard(topic) && followsLayout(topic, image));
  return api === 'IncrementalAlterConfigs' && linksQueues(request);
}

/** True if an IncrementalAlterConfigs request only appends to `job.targets`. */
export const linksQueues = (request: Fields): boolean =>
  (request.resources as Configured[]).every(({ configs }) =>
    configs.every(({ name, configOperation }) => name === JOB_TARGETS && configOperation === APPEND),
  );

function isStandard({ name, configs }: NewTopic): boolean {
  const { queue, part } = parseQueueTopic(name);
  const standard = Object.entries(queueTopicConfigs(queue, part));
  return (
    configs.length === standard.length &&
    standard.every(([name, value]) => configs.some((each) => each.name === name && each.value === `${value}`))
  );
}

/** The jobs of others will use the topic. Clients assign the queue's own replicas while a node is down. */
function followsLayout(
  { name, numPartitions, replicationFactor, assignments }: NewTopic,
  image: MetadataImage,
): boolean {
  if (image.topicByName(name)) return true;
  const { queue, part } = parseQueueTopic(name);
  const main = image.topicByName(queue)?.partitions;
  if (!main) return assignments.length === 0;
  const partitions = assignments.length || numPartitions;
  if (partitions < 1 || partitions > (part === 'high' || part === 'low' ? main.length : 1)) return false;
  if (assignments.length === 0)
    return replicationFactor >= Math.min(main[0]?.replicas.length ?? 1, REPLICAS_REQUIRED_MAX);
  return assignments.every(({ partitionIndex, brokerIds }) =>
    main[partitionIndex]?.replicas.every((id) => brokerIds.includes(id)),
  );
}

function excessOfHeaders(headers: Headers, allowed: readonly string[]): string | undefined {
  const found = headers.find(
    ({ key }) => RESERVED_HEADERS.some((prefix) => key.startsWith(prefix)) && !allowed.includes(key),
  );
  if (found?.key === DELAY_HEADER.replace) return REPLACING;
  return found && `set the header ${JSON.stringify(found.key.slice(0, 64))}`;
}

export interface WrittenRecord {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers?: Headers | undefined;
}

/** The scheduler must also reject a delayed record that would replace one with its id. */
export function excessOfRecord(
  { name, config }: TopicImage,
  { key, value, headers = [] }: WrittenRecord,
): string | undefined {
  if (config.jobs || (config.queueGroup !== name && ['dead', 'status'].includes(parseQueueTopic(name).part)))
    return `write records to ${name}`;
  if (!config.delay) return excessOfHeaders(headers, JOB_HEADERS);
  if (value === null) return 'cancel a job or a schedule';
  if (key && readUtf8(key).startsWith('odradek.')) return 'set a schedule or use a reserved id';
  return excessOfHeaders(headers, DELAYED_HEADERS);
}

export function excessOfCommand(command: JobCommand): string | undefined {
  const { type, token, replace, rerun, request, jobs } = command;
  if (jobCommandActionOf(command) !== 'add' || type === JOB_COMMAND.addClaimable)
    return `send the command ${JOB_COMMAND_NAMES.get(type) ?? type}`;
  if (type === JOB_COMMAND.flush) return undefined;
  if (type !== JOB_COMMAND.add) return 'add children to an existing job';
  if (replace || rerun) return REPLACING;
  if (request !== '' || !GENERATED_TOKEN.test(token)) return 'choose the token or the receipt of a job';
  for (const { queue, headers, options } of jobs) {
    if (parseQueueTopic(queue).part !== 'normal') return `use ${queue} as a queue`;
    if (objectIn(options ?? '{}')?.schedule !== undefined) return 'add the job of a schedule';
    const excess = excessOfHeaders(headers, JOB_HEADERS);
    if (excess) return excess;
  }
  return undefined;
}

/** The jobs must be whole flows. Their owner must also keep each away from an existing job with its id. */
export function excessOfJobs(own: string, jobs: readonly NewJob[]): string | undefined {
  const lacking = new Map<string, number>();
  for (const job of jobs) {
    const { queue = own, id, parent, route, children } = job;
    const excess = excessOfOptions(job);
    if (excess) return excess;
    if (parent) {
      const left = lacking.get(jobKeyOf(parent));
      if (!left || route !== 'parent' || id === undefined) return 'add children to an existing job';
      lacking.set(jobKeyOf(parent), left - 1);
    }
    if (children) lacking.set(jobKeyOf({ queue, id: id ?? '' }), children);
  }
  return [...lacking.values()].some(Boolean) ? 'add a flow of more than 10,000 jobs or 2 MiB' : undefined;
}

function excessOfOptions({ deduplication: rule, headers = [] }: NewJob): string | undefined {
  if (rule?.replaces || rule?.extends || rule?.reschedules || rule?.keepsLast) return REPLACING;
  if (headers.some(([name, text]) => name === BULLMQ_OPTIONS && !objectIn(text)))
    return 'add a job whose options are not a JSON object';
  return excessOfHeaders(
    headers.map(([key]) => ({ key })),
    JOB_HEADERS,
  );
}

/** Raises the counts and ages with which a job that has passed `excessOfJobs` removes other finished jobs. */
export function withKeptMin(job: NewJob): NewJob {
  const [keepCompleted, keepFailed] = [job.options?.keepCompleted, job.options?.keepFailed].map(raised);
  const headers = job.headers?.map(([name, text]): [string, string] => {
    if (name !== BULLMQ_OPTIONS) return [name, text];
    const own = objectIn(text);
    const removeOnComplete = bullMqOption(own?.removeOnComplete, keepCompleted);
    const removeOnFail = bullMqOption(own?.removeOnFail, keepFailed);
    return [name, JSON.stringify({ ...own, removeOnComplete, removeOnFail })];
  });
  return { ...job, headers, options: job.options && { ...job.options, keepCompleted, keepFailed } };
}

function raised(rule: KeepRule | undefined): KeepRule | undefined {
  // A count of 0 removes only the job itself.
  if (!rule || rule.count === 0) return rule;
  const { count, ageMs, limit } = rule;
  return {
    count: count && Math.max(count, KEPT_MIN.count),
    ageMs: ageMs === undefined ? undefined : Math.max(ageMs, KEPT_MIN.ageMs),
    limit,
  };
}

/** Writes a rule in the form that was given. The given numbers are unchecked, so none of them is used. */
function bullMqOption(given: unknown, { count, ageMs, limit }: KeepRule = {}): unknown {
  if (!given || given === true) return given;
  return typeof given === 'number' && count !== undefined
    ? count
    : { count, age: ageMs && ageMs / 1_000, limit };
}

function objectIn(text: string): Fields | undefined {
  try {
    const parsed = JSON.parse(text);
    return typeof parsed === 'object' && parsed !== null ? parsed : undefined;
  } catch {
    // The caller rejects the job.
    return undefined;
  }
}
