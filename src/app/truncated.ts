/** Decides whether a view can be computed again from its topics. */

import { type Admin, KafkaError } from '../client/node.ts';
import { resetAdvice } from '../streams/runtime/failures.ts';

/** The name of the output of a view that depends on a table's history. A later version finds it in the stored topology. */
export const OF_HISTORY = '_history';

/** What the stored topology says about the version that has built the state of a view. */
interface FormerState {
  readonly inputs: readonly string[];
  readonly usesHistory: boolean;
  readonly hasPrunedInput: boolean;
}

export async function formerStateOf(admin: Admin, applicationId: string): Promise<FormerState> {
  try {
    const { subtopologies } = await admin.describeStreamsGroup(applicationId);
    const changelogs = subtopologies.flatMap(({ changelogTopics }) => changelogTopics);
    return {
      inputs: subtopologies.flatMap(({ sourceTopics }) => sourceTopics),
      usesHistory: changelogs.some((topic) => topic.endsWith(`-to-${OF_HISTORY}-changelog`)),
      hasPrunedInput: false,
    };
  } catch (error) {
    if (!isGone(error) && !isPruned(error)) throw error;
    return { inputs: [], usesHistory: false, hasPrunedInput: isPruned(error) };
  }
}

/** Returns a reason unless both the new results and, after a rollback, the present ones can be computed in full. */
export async function rebuildObstacle(
  admin: Admin,
  former: FormerState,
  inputs: readonly string[],
  keyed: ReadonlySet<string>,
): Promise<string | undefined> {
  if (former.hasPrunedInput) return 'a former input was pruned';
  const truncated = await firstTruncated(admin, [...inputs, ...former.inputs], keyed);
  if (truncated) return `${truncated} no longer has its first records`;
  return former.usesHistory ? 'its state depends on past rows of a table' : undefined;
}

/** `stored` is the revision that the commits name, and `previous` one under which the new query can continue. */
export function rebuildRejection(
  applicationId: string,
  obstacle: string,
  { stored, previous }: Record<'stored' | 'previous', string | undefined>,
): string {
  const keep = 'To keep its state, and apply changed functions only to later records, declare';
  const pinning =
    previous !== undefined
      ? `${keep} { revision: ${JSON.stringify(previous)} }. `
      : stored === undefined
        ? `${keep} the revision that the previous version logs with "The view starts". `
        : '';
  return (
    `the query has changed, but the view cannot be computed again, because ${obstacle}. Undo the change, or give the view a new name. ` +
    `${pinning}To discard its state, ${resetAdvice(applicationId)}`
  );
}

/** Returns a topic that no longer has its first records, or that has been pruned. Of the `keyed` ones, only the current rows matter. */
export async function firstTruncated(
  admin: Admin,
  topics: readonly string[],
  keyed: ReadonlySet<string>,
): Promise<string | undefined> {
  for (const topic of new Set(topics)) {
    if (keyed.has(topic)) continue;
    const described = await admin
      .describeTopics([topic])
      .catch((error: unknown) => (isPruned(error) ? undefined : Promise.reject(error)));
    if (!described) return topic;
    const partitions = described[0].partitions.map(({ partition }) => ({ topic, partition }));
    if ((await admin.listOffsets(partitions, 'earliest')).some(({ offset }) => offset > 0)) return topic;
  }
  return undefined;
}

/** Returns an upper bound, because compaction and transactions leave gaps between offsets. */
export async function countRecords(admin: Admin, topics: readonly string[]): Promise<number> {
  if (topics.length === 0) return 0;
  const partitions = (await admin.describeTopics(topics)).flatMap(({ name: topic, partitions }) =>
    partitions.map(({ partition }) => ({ topic, partition })),
  );
  const sumOf = async (end: 'earliest' | 'latest') =>
    (await admin.listOffsets(partitions, end)).reduce((sum, { offset }) => sum + offset, 0);
  const first = await sumOf('earliest');
  return (await sumOf('latest')) - first;
}

export const isGone = (error: unknown): boolean =>
  error instanceof KafkaError && error.code === 'GROUP_ID_NOT_FOUND';

export const isPruned = (error: unknown): boolean =>
  error instanceof KafkaError &&
  ['UNKNOWN_TOPIC_OR_PARTITION', 'TOPIC_AUTHORIZATION_FAILED'].includes(error.code);
