/** Reads the marks of applications, and the state of one application's parts, with the viewer's own permissions. */

import { LOCK_KEY, MARKS_TOPIC, type MarkedPart } from '../../app/apply/mark.ts';
import type { Admin, OdradekClient } from '../../client/index.ts';
import { listConnectors } from '../../connectors/runtime/list/list.ts';
import { string } from '../../core/client/serde.ts';
import { asError } from '../../core/platform/as-error.ts';
import { deadLetterTopicOf, type Observed, type Readings, stateTopicOf } from './status.ts';

const CONCURRENCY = 10;
const TIMEOUT_MS = 10_000;
/** After this time, no further part is described individually. */
const TIME_MS_MAX = 20_000;

/** Returns the text of each application's mark, sorted by name. */
export async function readMarks(client: OdradekClient): Promise<Map<string, string>> {
  try {
    // A subscription would make a development node create the topic.
    await client.admin({ timeoutMs: TIMEOUT_MS }).describeTopics([MARKS_TOPIC]);
  } catch (error) {
    if (Object(error).code === 'UNKNOWN_TOPIC_OR_PARTITION') return new Map();
    throw error;
  }
  const table = client.table(MARKS_TOPIC, { value: string });
  try {
    await table.untilReady({ timeoutMs: TIMEOUT_MS });
    return new Map([...table].filter(([key]) => key !== LOCK_KEY).sort(([a], [b]) => a.localeCompare(b)));
  } finally {
    table.close();
  }
}

/**
 * Topics, queues and connectors come from listings. A listing omits both what is absent and what the viewer may not
 * see, so only such a name, a view or a dead letter topic is described individually.
 */
export async function observe(
  client: OdradekClient,
  application: string,
  parts: readonly MarkedPart[],
): Promise<Observed> {
  const admin = client.admin({ timeoutMs: TIMEOUT_MS });
  const namesOf = (nameOf: (part: MarkedPart) => string | undefined | false) => [
    ...new Set(parts.flatMap((part) => (!part.retired && nameOf(part)) || [])),
  ];
  const queueNames = namesOf(({ kind, name }) => kind === 'queue' && name);
  // The groups of sinks start with the application's name, but the source of a test has another name.
  const searches = [
    ...namesOf(({ source }) => source).slice(0, 1),
    ...namesOf(({ kind }) => kind === 'sink' && application),
  ];
  const [listedTopics, listedQueues, lists] = await Promise.all([
    admin.describeTopics(),
    // If this fails, each queue reports its own error below.
    queueNames.length > 0 ? admin.describeQueues().catch(() => []) : [],
    Promise.all(Array.from(new Set(searches), (name) => listConnectors(client, { name, nowMs: Date.now }))),
  ]);
  const connectors = lists.flatMap((list) => list.connectors);

  const deadlineMs = performance.now() + TIME_MS_MAX;
  async function read<T>(
    names: readonly string[],
    describe: (name: string) => Promise<T>,
    listed: readonly (T & { name: string })[] = [],
  ): Promise<Readings<T>> {
    const readings = new Map<string, T | Error>(listed.map((each) => [each.name, each]));
    const left = names.filter((name) => !readings.has(name));
    while (left.length > 0 && performance.now() < deadlineMs)
      await Promise.all(
        left
          .splice(0, CONCURRENCY)
          .map(async (name) => readings.set(name, await describe(name).catch(asError))),
      );
    return readings;
  }

  const topicNames = [
    ...namesOf(({ kind, topic }) => kind !== 'queue' && topic),
    ...namesOf(({ source }) => source && stateTopicOf(source)),
  ];
  const groupIds = namesOf(
    ({ kind, group }) => kind !== 'queue' && !connectors.some(({ name }) => name === group) && group,
  );
  return {
    connectors,
    topics: await read(topicNames, async (name) => (await admin.describeTopics([name]))[0], listedTopics),
    queues: await read(queueNames, (name) => admin.describeQueue(name), listedQueues),
    groups: await read(groupIds, (id) => admin.describeGroupLag(id)),
    deadLetters: await read(namesOf(deadLetterTopicOf), (topic) => hasRecords(admin, topic)),
  };
}

async function hasRecords(admin: Admin, topic: string): Promise<boolean> {
  const [{ partitions }] = await admin.describeTopics([topic]);
  const all = partitions.map(({ partition }) => ({ topic, partition }));
  const [starts, ends] = await Promise.all([
    admin.listOffsets(all, 'earliest'),
    admin.listOffsets(all, 'latest'),
  ]);
  return ends.some(({ offset }, at) => offset > starts[at].offset);
}
