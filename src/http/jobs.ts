/** Adds jobs to a queue, as the records that `queue.add` would write. */

import type { TopicImage } from '../core/cluster/metadata/image.ts';
import type { HttpResponse } from '../core/platform/ports.ts';
import { uuidFrom } from '../core/protocol/bytes/uuid.ts';
import type { JobOptions } from '../queues/client/adding/add-types.ts';
import {
  checkHeaders,
  checkOptions,
  delayedContent,
  jobInstructions,
} from '../queues/client/adding/job-options.ts';
import {
  checkQueueName,
  type QueueTopicNames,
  queueTopicConfigs,
  queueTopicNames,
} from '../queues/client/names.ts';
import { ForeignTopicError } from '../queues/client/ownership.ts';
import type { JobPriority } from '../queues/client/types.ts';
import { queueOf } from '../queues/metadata/queue-topics.ts';
import { DELAY_HEADER, DELAY_MS_MAX, positionalJobId } from '../queues/protocol/delay-headers.ts';
import { conform } from '../values/conform.ts';
import type { Value } from '../values/value.ts';
import type { NewRecord } from './batches.ts';
import { readItems } from './body.ts';
import { at, HttpError } from './errors.ts';
import { Expansion } from './expansion.ts';
import { headersOf, Members, textBytes, timestampOf } from './fields.ts';
import { type Call, mapInSlices } from './host.ts';
import { idempotencyIdOf } from './idempotency.ts';
import { bytesOf, type Services, writeResponse } from './produce.ts';
import type { Encoder } from './schemas.ts';
import { checkNotMoved, ensureTopic } from './topics.ts';

const JOB_FIELDS = [
  'value',
  'valueText',
  'valueBase64',
  'key',
  'headers',
  'priority',
  'id',
  'delayMs',
  'at',
  'replace',
  'deduplicationMs',
];

export async function addJobs(call: Call, { writer, schemas }: Services): Promise<HttpResponse> {
  const { name, host } = call;
  checkQueueName(name);
  checkNotMoved(host);
  const topics = queueTopicNames(name);
  const encoder = await schemas.ofQuery(call, false);
  const expansion = new Expansion(call);
  const jobs = await mapInSlices(call, await readItems(call, 'job'), ({ position, value }) =>
    at(position, () => jobOf(value, encoder, expansion)),
  );
  // A job with an id passes through the delay topic. The other jobs of its key follow it, to stay in order.
  const detoured = new Set(
    jobs.flatMap(({ options, instructions }) =>
      instructions?.[DELAY_HEADER.ms] === '0' ? (options.key ?? []) : [],
    ),
  );
  // A retry must produce the same records, including their generated ids.
  const idPrefix = idempotencyIdOf(call) ?? uuidFrom(host.random.bytes(16));
  const ids: (string | undefined)[] = [];
  const roles = new Set<keyof QueueTopicNames>(['normal']);
  const records = await mapInSlices(call, jobs, ({ options, content, instructions }, index): NewRecord => {
    const { key, priority = 'normal', id = `${idPrefix}-${index + 1}` } = options;
    roles.add(priority);
    if (!instructions && (key === undefined || !detoured.has(key)))
      return { topic: topics[priority], ...content };
    roles.add('delayed');
    ids[index] = id;
    const target = priority === 'normal' ? undefined : topics[priority];
    const delayed = delayedContent(content, instructions ?? { [DELAY_HEADER.ms]: '0' }, target);
    return { topic: topics.delayed, key: textBytes(id), ...delayed };
  });
  await ensureTopics(call, topics, roles);
  return writeResponse(
    'jobs',
    await writer.write(call, records),
    ({ partition, offset, ignored }, index) => ({
      id: ids[index] ?? positionalJobId((records[index] as NewRecord).topic, partition, offset),
      duplicate: ignored === true,
    }),
  );
}

function jobOf(given: Value, encoder: Encoder | undefined, expansion: Expansion) {
  const members = new Members(given, JOB_FIELDS);
  const options: JobOptions<JobPriority> = {
    id: members.text('id'),
    key: members.text('key'),
    priority: members.text('priority') as JobPriority | undefined,
    delayMs: members.integer('delayMs', DELAY_MS_MAX),
    at: members.as('at', timestampOf),
    replace: members.as('replace', (value) => conform(value, { kind: 'boolean' }) === true),
    deduplicationMs: members.integer('deduplicationMs', DELAY_MS_MAX),
  };
  checkOptions('job', options);
  const headers = members.as('headers', headersOf) ?? [];
  checkHeaders(headers);
  const content = {
    key: members.as('key', textBytes) ?? null,
    value: bytesOf(members, 'value', encoder, headers, expansion),
    headers,
  };
  return { options, content, instructions: jobInstructions(options) };
}

/** The main topic comes first, and the others follow its layout. */
async function ensureTopics(
  { host, from, name }: Call,
  topics: QueueTopicNames,
  roles: Iterable<keyof QueueTopicNames>,
): Promise<void> {
  let main: TopicImage | undefined;
  for (const role of roles) {
    const topic = await ensureTopic(host, from, {
      name: topics[role],
      partitions: role === 'delayed' ? 1 : (main?.partitions.length ?? 1),
      replicationFactor: main?.partitions[0]?.replicas.length ?? -1,
      configs: queueTopicConfigs(name, role),
      beside: main,
    });
    if (role !== 'normal' && queueOf(host.context.image(), topic) !== name)
      throw new HttpError(409, 'FOREIGN_TOPIC', new ForeignTopicError(name, role).message);
    main ??= topic;
  }
}
