/** Finds what a migration would leave behind although every copied record is equal: groups, schemas and topics. */

import { inRequests } from '../../backups/runner/restore/target.ts';
import { addTo } from '../../core/client/grouping.ts';
import { asError } from '../../core/platform/as-error.ts';
import { InvariantError } from '../../core/platform/assert.ts';
import { atMost } from '../../core/platform/time/retry.ts';
import { OPERATION } from '../../core/protocol/access/access.ts';
import { ZERO_UUID } from '../../core/protocol/bytes/uuid.ts';
import { ERROR_CODE } from '../../core/protocol/errors/errors.ts';
import { ConsumerGroupDescribe } from '../../core/protocol/messages/consumer-group-describe.ts';
import { DescribeCluster } from '../../core/protocol/messages/describe-cluster.ts';
import { DescribeGroups } from '../../core/protocol/messages/describe-groups.ts';
import { ListGroups } from '../../core/protocol/messages/list-groups.ts';
import { Metadata } from '../../core/protocol/messages/metadata.ts';
import { OffsetFetch } from '../../core/protocol/messages/offset-fetch.ts';
import {
  CONSUMER_PROTOCOL_TYPE,
  topicsInSubscription,
} from '../../core/protocol/reading/consumer-protocol.ts';
import type { SchemaVersion } from '../../schemas/serdes/registry-client.ts';
import { MIRROR_STATE, type MirrorDescription, type MirroredTopic } from '../protocol/messages/mirror.ts';
import { type GroupOffsets, readOffsets, type StaleOffsets } from './groups.ts';
import { describeMirrors } from './mirror.ts';
import { type RecordSchemas, type SchemaUse, sampleSchemas } from './record-schemas.ts';
import { type PartitionName, type RemoteCluster, succeeded } from './remote-cluster.ts';
import { checkUses } from './schema-checks.ts';
import { compareSchemas, conflictText, idsOf, listOf, readSchemas, usableBy } from './schemas.ts';
import { isSelected, isSelectedTopic, matches, SCHEMAS_TOPIC } from './topics.ts';

export interface SchemaOptions {
  /** Reads the source's schemas from its registry, instead of from `_schemas`. */
  readonly readRegistry?: (() => Promise<SchemaVersion[]>) | undefined;
  /** Makes it an error if the target cannot resolve a schema id in the records. */
  readonly requireSchemas?: boolean | undefined;
  /** Patterns of the topics whose records are not checked. */
  readonly ignoreSchemaIds?: readonly string[] | undefined;
  /** The ids in all records, which `verify` collects. Without them, the records are sampled. */
  readonly recordSchemas?: RecordSchemas | undefined;
}

export interface Migration extends SchemaOptions {
  readonly source: RemoteCluster;
  readonly target: RemoteCluster;
  /** The patterns with which the operator chose among the mirror's topics. */
  readonly topics?: readonly string[] | undefined;
}

export interface Findings {
  readonly warnings: string[];
  /** Differences with which applications would get wrong data. */
  readonly errors: string[];
  /** True if `_schemas` is among the topics, but must stay a copy for the topics that remain on the source. */
  readonly keepsSchemas: boolean;
  /** The offsets of consumer groups that only the target seems to have. */
  readonly staleOffsets: readonly StaleOffsets[];
  /** The ids in the records, which a repeated check can reuse. */
  readonly recordSchemas?: RecordSchemas | undefined;
}

interface Listed {
  readonly nodeId: number;
  readonly groupId: string;
  readonly type: string;
  readonly isActive: boolean;
}

/** A name that no ACL is likely to mention. A broker checks the ACLs before it looks a name up. */
const PROBE = 'odradek-mirror-probe';

const FORCED_CHECK_MS = 5_000;

const ID_ADVICE =
  'For other binary data, or consumers that keep their registry, add --ignore-schema-ids TOPIC. The check requires READ on _schemas of the target';

const probesOf = (patterns: readonly string[]) =>
  patterns.filter((pattern) => pattern.includes('*')).map((pattern) => pattern.replaceAll('*', PROBE));

/** Checks the migration of read-only `topics`. It changes nothing, and a check that fails becomes a warning. */
export async function checkMigration(
  migration: Migration,
  mirror: MirrorDescription,
  topics: readonly MirroredTopic[],
): Promise<Findings> {
  const warnings: string[] = [];
  const errors: string[] = [];
  const { source, target } = migration;
  const { topics: copies, standbys } = await describeMirrors(target, null);
  // A standby follows groups and schemas by itself, and the applications are meant to run on its source.
  if (topics.length === 0 || standbys?.some((each) => each.mirror === mirror.name))
    return { warnings, errors, keepsSchemas: false, staleOffsets: [] };
  const attempt = <T>(subject: string, check: () => Promise<T>, failures = warnings) =>
    check().catch((error: unknown) => {
      if (error instanceof InvariantError) throw error;
      return void failures.push(
        `cannot check ${subject}${failures === errors ? ', which --no-require-schemas allows' : ''}: ${asError(error).message}`,
      );
    });

  await attempt('for hidden groups', async () => {
    if (await mayHideGroups(source, mirror))
      warnings.push(
        "ACLs may hide groups of the source, whose offsets are then not copied; allow the mirror's principal DESCRIBE on the cluster, or name the groups with --group",
      );
  });
  const groups = await attempt('the groups', () => checkGroups(migration, mirror, topics));
  warnings.push(...(groups?.warnings ?? []));

  const leftOut = uncopiedTopics(source, copies).filter(
    (name) => !mirror.topicPatterns.exclude.some((pattern) => matches(pattern, name)),
  );
  // The operator who chooses topics knows that others remain.
  if (!migration.topics) {
    const unselected = leftOut.filter((name) => !isSelectedTopic(mirror.topicPatterns, name));
    if (unselected.length > 0)
      warnings.push(`no mirror copies these topics of the source: ${listOf(unselected)}`);
    await attempt('for hidden topics', async () => {
      if (await deniesTopics(source, probesOf(mirror.topicPatterns.include)))
        warnings.push(
          "ACLs may hide topics of the source, which are then not copied; allow the mirror's principal DESCRIBE on all topics, or name the topics with --topic",
        );
    });
  }

  const failures = migration.requireSchemas ? errors : warnings;
  const partitions = checkedPartitions(topics, migration.ignoreSchemaIds);
  // The registries are read later, so that they have the schemas of the newest records.
  const recordSchemas =
    migration.recordSchemas ??
    (await attempt('the schema ids in the records', () => sampleSchemas(target, partitions), failures));
  const uses = recordSchemas ? usesIn(recordSchemas, partitions) : [];
  await attempt(
    'the schemas',
    async () => {
      const found = await checkSchemas(migration, copies, topics, uses);
      warnings.push(...found.warnings);
      errors.push(...found.errors);
    },
    failures,
  );
  let keepsSchemas = false;
  // A promotion that has begun cannot be undone.
  if (topics.some(({ name, state }) => name === SCHEMAS_TOPIC && state === MIRROR_STATE.mirroring)) {
    const ids = new Set(topics.map(({ topicId }) => topicId));
    const moved = copies.filter(({ topicId, state }) => ids.has(topicId) || state === MIRROR_STATE.promoted);
    const remaining = uncopiedTopics(source, moved);
    if (!migration.topics?.includes(SCHEMAS_TOPIC))
      keepsSchemas =
        remaining.length > 0 ||
        ((await attempt('for hidden topics', () => deniesTopics(source, [PROBE]))) ?? true);
    else if (remaining.length > 0)
      warnings.push(
        `once ${SCHEMAS_TOPIC} is promoted, the two registries give the same ids to different schemas; register none on the source if these topics are still to move: ${listOf(remaining)}`,
      );
  }
  return { warnings, errors, keepsSchemas, staleOffsets: groups?.staleOffsets ?? [], recordSchemas };
}

function uncopiedTopics(source: RemoteCluster, copies: readonly MirroredTopic[]): string[] {
  const copied = new Set(copies.map(({ sourceTopicId }) => sourceTopicId));
  return [...source.topics.values()]
    .filter(({ name, topicId, isInternal }) => !isInternal && !name.startsWith('__') && !copied.has(topicId))
    .flatMap(({ name }) => (name === SCHEMAS_TOPIC ? [] : name))
    .sort();
}

async function deniesTopics(source: RemoteCluster, names: readonly string[]): Promise<boolean> {
  const { topics } = await source.sendAny(Metadata, {
    topics: [...new Set(names)].map((name) => ({ name, topicId: ZERO_UUID })),
    allowAutoTopicCreation: false,
  });
  return topics.some(({ errorCode }) => errorCode === ERROR_CODE.TOPIC_AUTHORIZATION_FAILED);
}

/** With DESCRIBE on the cluster, a broker lists all groups, and those that cannot be read are reported by name. */
async function mayHideGroups(source: RemoteCluster, { groupPatterns }: MirrorDescription): Promise<boolean> {
  const probes = [...new Set(probesOf(groupPatterns.include))];
  if (probes.length === 0 || groupPatterns.exclude.includes('*')) return false;
  const { clusterAuthorizedOperations: allowed = 0 } = await source.sendAny(DescribeCluster, {
    includeClusterAuthorizedOperations: true,
    includeFencedBrokers: false,
  });
  if (allowed & (1 << OPERATION.describe)) return false;
  const { groups } = await source.sendAny(OffsetFetch, {
    groups: probes.map((groupId) => ({ groupId, memberId: null, memberEpoch: -1, topics: null })),
    requireStable: false,
  });
  return groups.some(({ errorCode }) => errorCode === ERROR_CODE.GROUP_AUTHORIZATION_FAILED);
}

async function checkGroups(
  { source, target }: Migration,
  { groupPatterns }: MirrorDescription,
  topics: readonly MirroredTopic[],
): Promise<Pick<Findings, 'warnings' | 'staleOffsets'>> {
  const ownTopics = topics.map((topic) => ({ ...topic, sourceTopicId: topic.topicId }));
  const [listed, original, ownListed, own] = await Promise.all([
    listGroups(source),
    readOffsets(source, groupPatterns, topics),
    listGroups(target),
    readOffsets(target, groupPatterns, ownTopics),
  ]);
  const warnings = [...original.problems];
  const hasOffsets = ({ partitions }: GroupOffsets) => partitions.length > 0;
  const committed = original.offsets.filter(hasOffsets);

  const active = listed.filter(({ isActive }) => isActive);
  const subscriptions = await subscriptionsOf(source, active);
  const names = new Set(topics.map(({ name }) => name));
  const committing = new Set(committed.map(({ groupId }) => groupId));
  const reading = active
    .map(({ groupId }) => groupId)
    .filter(
      (groupId) => subscriptions.get(groupId)?.some((name) => names.has(name)) ?? committing.has(groupId),
    );
  if (reading.length > 0)
    warnings.push(
      `these groups still have members on the source, which get no record that is written to the target: ${listOf(reading.sort())}`,
    );

  // A group that could not be read looks like a deleted one.
  if (original.problems.length > 0) return { warnings, staleOffsets: [] };
  const keyOf = ({ groupId, topicId }: GroupOffsets) => `${topicId} ${groupId}`;
  const kept = new Set(committed.map(keyOf));
  const stale: (StaleOffsets & { isShare: boolean })[] = own.offsets.filter(
    (each) => hasOffsets(each) && !each.isActive && !kept.has(keyOf(each)),
  );
  // Without DESCRIBE on the target's groups, only their names are known.
  const present = new Set(listed.map(({ groupId }) => groupId));
  for (const { groupId, type, isActive } of ownListed)
    if (
      !isActive &&
      !present.has(groupId) &&
      isSelected(groupPatterns, groupId) &&
      own.problems.some((problem) => problem.startsWith(`group ${groupId}: `))
    )
      for (const { topicId } of topics) stale.push({ groupId, topicId, isShare: type === 'share' });
  const staleIds = new Set(stale.map(({ groupId }) => groupId));
  if (staleIds.size > 0)
    warnings.push(
      `these groups have offsets only on the target: ${listOf([...staleIds].sort())}; if one was deleted on the source in order to start again, run "odradek groups delete", or promote with --drop-deleted-offsets`,
    );
  return { warnings, staleOffsets: stale.filter(({ isShare }) => !isShare) };
}

async function listGroups(cluster: RemoteCluster): Promise<Listed[]> {
  const ofNode = async (nodeId: number): Promise<Listed[]> => {
    const response = await cluster.send(nodeId, ListGroups, { statesFilter: [], typesFilter: [] });
    if (response.errorCode === ERROR_CODE.NOT_COORDINATOR) return [];
    return succeeded(response).groups.map(({ groupId, groupType, groupState }) => ({
      nodeId,
      groupId,
      // Kafka reports types since 3.8.
      type: groupType.toLowerCase() || 'classic',
      isActive: !/^(empty|dead)$/i.test(groupState),
    }));
  };
  return (await Promise.all(cluster.nodeIds.map(ofNode))).flat();
}

/** Returns the topics that the members of consumer groups read. A group that does not show them is absent. */
async function subscriptionsOf(
  source: RemoteCluster,
  listed: readonly Listed[],
): Promise<Map<string, string[]>> {
  const subscriptions = new Map<string, string[]>();
  const add = (groupId: string, names: readonly string[]) => {
    for (const name of names) addTo(subscriptions, groupId, name);
  };
  for (const nodeId of source.nodeIds) {
    const batchesOf = (type: string) =>
      inRequests(
        listed.filter((each) => each.nodeId === nodeId && each.type === type).map(({ groupId }) => groupId),
        () => 10,
      );
    for (const groups of batchesOf('classic'))
      for (const group of (await source.send(nodeId, DescribeGroups, { groups })).groups)
        for (const { memberMetadata } of group.protocolType === CONSUMER_PROTOCOL_TYPE ? group.members : [])
          add(group.groupId, topicsInSubscription(memberMetadata) ?? []);
    for (const groupIds of batchesOf('consumer'))
      for (const { groupId, members } of (await source.send(nodeId, ConsumerGroupDescribe, { groupIds }))
        .groups)
        for (const { subscribedTopicNames, assignment } of members)
          add(groupId, [
            ...subscribedTopicNames,
            ...assignment.topicPartitions.map(({ topicName }) => topicName),
          ]);
  }
  return subscriptions;
}

/** Returns the partitions whose records may have schema ids. */
const checkedPartitions = (
  topics: readonly MirroredTopic[],
  ignored: readonly string[] = [],
): PartitionName[] =>
  topics
    .filter(({ name }) => name !== SCHEMAS_TOPIC && !ignored.some((pattern) => matches(pattern, name)))
    .flatMap(({ name: topic, topicId, partitions: length }) =>
      Array.from({ length }, (_, partition) => ({ topic, topicId, partition })),
    );

const usesIn = (found: RecordSchemas, partitions: readonly PartitionName[]): SchemaUse[] =>
  [...new Set(partitions.map(({ topic }) => topic))].flatMap((topic) => found.usesIn(topic));

/** Returns the warnings about schema ids after a forced promotion. It reads only the target, and not for long. */
export async function checkForced(
  { target, ignoreSchemaIds }: Omit<Migration, 'source'>,
  copies: readonly MirroredTopic[],
  topics: readonly MirroredTopic[],
): Promise<string[]> {
  const advice =
    'if they use schemas, run "odradek mirror copy-schemas" before any schema is registered in the target';
  const unchecked = (cause: string) => [`cannot check the schema ids in the records (${cause}); ${advice}`];
  const check = async (): Promise<string[]> => {
    const partitions = checkedPartitions(topics, ignoreSchemaIds);
    const uses = usesIn(await sampleSchemas(target, partitions), partitions);
    if (uses.length === 0) return [];
    const own = await target.retry(() => readSchemas(target));
    const { wrong, doubts } = checkUses(uses, {
      source: copies.some(({ name }) => name === SCHEMAS_TOPIC) ? own : [],
      target: own,
      isSourceKnown: false,
      trustsSubjects: true,
    });
    const ids = listOf([...wrong, ...doubts]);
    return ids
      ? [
          `records seem to have schema ids that were not copied, so they can decode wrongly: ${ids}; ${advice}`,
        ]
      : [];
  };
  let warnings = unchecked(`it takes more than ${FORCED_CHECK_MS / 1000} seconds`);
  const checked = check().then(
    (found) => {
      warnings = found;
    },
    (error: unknown) => {
      if (error instanceof InvariantError) throw error;
      warnings = unchecked(asError(error).message);
    },
  );
  await atMost(target.runtime.timers, FORCED_CHECK_MS, checked);
  return warnings;
}

async function checkSchemas(
  { source, target, readRegistry, requireSchemas }: Migration,
  copies: readonly MirroredTopic[],
  topics: readonly MirroredTopic[],
  uses: readonly SchemaUse[],
): Promise<Pick<Findings, 'warnings' | 'errors'>> {
  const names = new Set(topics.flatMap(({ name }) => (name === SCHEMAS_TOPIC ? [] : name)));
  const all = await (readRegistry?.() ?? source.retry(() => readSchemas(source)));
  const originals = usableBy(all, names);
  if (originals.length + uses.length === 0) return { warnings: [], errors: [] };
  const own = await target.retry(() => readSchemas(target));
  const { missing, conflicting } = compareSchemas(originals, own);
  const conflicts = conflicting.length > 0 ? [conflictText(conflicting)] : [];
  const gaps =
    missing.length > 0
      ? [
          `the target lacks the schemas with the ids ${idsOf(missing)}; "odradek mirror copy-schemas" adds them`,
        ]
      : [];
  // The applications of a mirror that never copied the registry may go on using the source's.
  const isSameRegistry =
    readRegistry !== undefined ||
    copies.some(({ sourceTopicId }) => sourceTopicId === source.topics.get(SCHEMAS_TOPIC)?.topicId);
  const warnings = isSameRegistry ? gaps : [...gaps, ...conflicts];
  const errors = isSameRegistry
    ? conflicts.map(
        (text) =>
          `${text}. Promote only other topics, or add --force if the consumers keep the source's registry`,
      )
    : [];
  const { wrong, doubts } = checkUses(uses, {
    source: all,
    target: own,
    isSourceKnown: readRegistry !== undefined,
    trustsSubjects: !requireSchemas,
  });
  const copyThem = `run "odradek mirror copy-schemas"${readRegistry ? '' : ', and give this command --source-registry too'}`;
  const settleThem = readRegistry
    ? `check which registry their producers use, and ${copyThem} for it`
    : copyThem;
  if (wrong.length > 0)
    (requireSchemas ? errors : warnings).push(
      `records have schema ids that the target's registry lacks or uses otherwise, so they can decode wrongly: ${listOf(wrong)}; before any schema is registered there, ${copyThem}. ${ID_ADVICE}`,
    );
  if (doubts.length > 0)
    warnings.push(
      `records begin with what may be schema ids that were not copied: ${listOf(doubts)}; ${settleThem}. ${ID_ADVICE}`,
    );
  return { warnings, errors };
}
