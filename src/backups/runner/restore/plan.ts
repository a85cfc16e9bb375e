/** Prepares a restore and finds what would make it fail. It changes neither the cluster nor the store. */

import type { Admin } from '../../../client/admin/admin.ts';
import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import { ALL_BROKERS, DEFAULT_FACTOR } from '../../../core/cluster/metadata/broker-configs.ts';
import type { MetadataImage } from '../../../core/cluster/metadata/image.ts';
import { registerTwin } from '../../../core/platform/process/twin-classes.ts';
import { forEachConcurrently } from '../../../core/platform/worker-pool.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { resumeOffsetAfter } from '../../../core/protocol/recovery/offset-gaps.ts';
import {
  ArchivedObjectError,
  type ReadableObjectStore,
} from '../../../core/storage/object-store/object-store.ts';
import { BeginRestore, type StagedTopic } from '../../protocol/messages/restore.ts';
import { DATA } from '../catalog.ts';
import { type Manifest, segmentsOf } from '../manifest.ts';
import { type Contents, planContents } from './contents.ts';
import { type History, readHistory } from './history.ts';
import { planOffsets } from './offsets.ts';
import type { RestoreOptions, RestorePart } from './options.ts';
import type { Gap } from './survey.ts';
import { inRequests, RestoreError, Target, type TargetOptions } from './target.ts';
import { describeTarget, type TargetFacts } from './target-facts.ts';
import { defaultsAfter, listOf, type TopicPlan } from './topic-plan.ts';

const PROBES_AT_ONCE = 16;
const WHOLE_CLUSTER: readonly RestorePart[] = ['users', 'acls', 'quotas', 'configs'];

/** Everything that a restore will do. */
export interface RestorePlan extends Contents {
  readonly store: ReadableObjectStore;
  readonly manifest: Manifest;
  /** The metadata in the backup. */
  readonly image: MetadataImage;
  /** The point in time, unless the backup is restored whole. */
  readonly untilMs: number | undefined;
  /** The last backup before `untilMs`, to which consumers are rewound. */
  readonly earlierId: string | undefined;
  readonly targetClusterId: string;
  /** What is restored apart from the topics and their groups. */
  readonly parts: ReadonlySet<RestorePart>;
  /** The cluster-wide configs of the backup that are not restored. */
  readonly skippedConfigs: readonly string[];
  /** The users that the cluster does not have yet. */
  readonly newUsers: readonly string[];
  readonly overwrite: boolean;
  /** True if the cluster can store which topics the restored ones continue. */
  readonly storesOrigins: boolean;
  /** True if the restore revokes the tokens that `odradek sessions end` had revoked. */
  readonly storesSessionEnds: boolean;
  /** The offsets at which new records continue, for each topic that skips some. */
  readonly resumeOffsets: ReadonlyMap<string, readonly number[]>;
  /** The offsets that are lost to corruption. */
  readonly gaps: readonly (Gap & { readonly topic: string; readonly partition: number })[];
}

/** The message of a `LossError`, without the losses. */
export const REJECTION =
  'the restore could lose records or skip work, so nothing was changed. To restore anyway, add --accept-loss.';

/** A plan has losses that the operator has not accepted. */
export class LossError extends RestoreError {
  readonly plan: RestorePlan;

  constructor(plan: RestorePlan) {
    super(`${REJECTION} ${plan.losses.join('. ')}`);
    this.plan = plan;
  }
}
registerTwin('LossError', LossError);

/** Plans a restore, and has the controller validate it. @throws RestoreError, BackupError, ObjectStoreError, KafkaError */
export async function planRestore(
  cluster: Cluster,
  store: ReadableObjectStore,
  options: RestoreOptions & TargetOptions = {},
): Promise<RestorePlan> {
  const target = new Target(cluster, options);
  const history = await target.retry(() => readHistory(store, options));
  const { manifest, image } = history.backup;
  const parts = new Set(options.only ?? (options.topics ? [] : WHOLE_CLUSTER));
  const facts = await describeTarget(
    target,
    options.only ? parts.has('offsets') : options.newName === undefined,
  );
  const contents = await contentsOf(target, store, history, facts, options);
  checkGroupKinds(contents, facts);
  const { warnings } = contents;
  const factor = image.brokerConfigs.get(ALL_BROKERS)?.get(DEFAULT_FACTOR);
  if (factor && parts.has('configs'))
    warnings.push(
      `${DEFAULT_FACTOR}=${factor} is not restored, because it depends on the number of nodes. To set it, run "odradek cluster scale"`,
    );
  const newUsers = await planAccess(target.admin, image, parts, options, warnings);
  if ((options.untilMs ?? 0) > manifest.timeMs)
    warnings.push(
      `The backup was taken at ${new Date(manifest.timeMs).toISOString()}, before the time of --until`,
    );
  const storesOrigins =
    !options.only && (await target.admin.describeQuorum()).catalogueLevel >= FEATURE_LEVEL.topicOrigins;
  const sinks = contents.groups.filter(({ kind }) => kind === 'sink').map(({ groupId }) => groupId);
  if (!options.only && !storesOrigins && sinks.length > 0)
    warnings.push(
      `Below feature level ${FEATURE_LEVEL.topicOrigins}, these sinks may write records twice: ${listOf(sinks)}`,
    );
  const plan: RestorePlan = {
    ...contents,
    store,
    manifest,
    image,
    untilMs: history.untilMs,
    earlierId: history.earlier?.manifest.id,
    targetClusterId: facts.clusterId,
    parts,
    skippedConfigs: parts.has('configs') ? skipRiskyDefaults(image, facts, contents) : [],
    newUsers,
    overwrite: options.overwrite === true,
    storesOrigins,
    storesSessionEnds: await planSessionEnds(target.admin, image, parts, warnings),
    resumeOffsets: options.uniqueJobIds
      ? await planResumeOffsets(target, facts, manifest, contents.topics)
      : new Map(),
    gaps: contents.topics.flatMap(({ name: topic, partitions }) =>
      partitions.flatMap(({ partition, gaps }) => gaps.map((gap) => ({ topic, partition, ...gap }))),
    ),
  };
  await stageTopics(target, plan, { validateWith: defaultsAfter(image, facts, options) });
  if (plan.losses.length > 0 && !options.acceptLoss) throw new LossError(plan);
  return plan;
}

/**
 * Stages the topics of a plan, or finds them if the restore is being resumed. Returns them by name.
 * With `validateWith`, it only validates them, under defaults that the cluster may not have yet.
 */
export async function stageTopics(
  target: Target,
  { topics: planned, overwrite }: RestorePlan,
  { validateWith }: { readonly validateWith?: ReadonlyMap<string, string> } = {},
): Promise<Map<string, StagedTopic>> {
  const all = planned.map(({ name, restoreId, partitions, replicationFactor, configs, impliedConfigs }) => ({
    name,
    restoreId,
    numPartitions: partitions.length,
    replicationFactor,
    impliedConfigs: [...impliedConfigs],
    configs: Array.from(new Map([...(validateWith ?? []), ...configs]), ([key, value]) => ({
      name: key,
      value,
    })),
  }));
  const staged = new Map<string, StagedTopic>();
  for (const topics of inRequests(all, ({ numPartitions }) => numPartitions)) {
    const response = await target.send(BeginRestore, {
      topics,
      overwrite,
      validateOnly: validateWith !== undefined,
    });
    for (const topic of response.topics) staged.set(topic.name, topic);
  }
  return staged;
}

/** Returns the defaults that could lose records of the topics that the cluster keeps, and adds a warning for them. */
function skipRiskyDefaults(
  image: MetadataImage,
  facts: TargetFacts,
  { topics, warnings }: Contents,
): string[] {
  const restored = new Set(topics.map(({ name }) => name));
  if ([...facts.topics.keys()].every((name) => restored.has(name))) return [];
  const skipped = ['log.cleanup.policy', 'unclean.leader.election.enable'].filter((name) =>
    image.brokerConfigs.get(ALL_BROKERS)?.has(name),
  );
  if (skipped.length > 0)
    warnings.push(
      `These defaults are not restored, because they would apply to existing topics: ${listOf(skipped)}`,
    );
  return skipped;
}

async function contentsOf(
  target: Target,
  store: ReadableObjectStore,
  history: History,
  facts: TargetFacts,
  options: RestoreOptions,
): Promise<Contents> {
  if (options.only?.includes('offsets')) return planOffsets(target, history.backup, facts, options);
  if (options.only) return { topics: [], groups: [], warnings: [], losses: [] };
  await checkArchives(target, store, history, options);
  return planContents({ target, store }, history, facts, options);
}

/** Rejects objects that are still in an archive. A listing also shows a retrieved object as archived. */
async function checkArchives(
  target: Target,
  store: ReadableObjectStore,
  { backup, earlier }: History,
  options: RestoreOptions,
): Promise<void> {
  const archived = await target.retry(() => archivedObjects(store));
  for (const { manifest } of earlier ? [backup, earlier] : [backup])
    for (const topic of manifest.topics.filter(({ name }) => options.topics?.includes(name) ?? true)) {
      const segments = segmentsOf({ topics: [topic] }).filter(({ name }) => archived.delete(name));
      await forEachConcurrently(segments, PROBES_AT_ONCE, async ({ name }) => {
        try {
          await target.retry(() => store.get(name, { range: { position: 0, length: 1 } }));
        } catch (error) {
          if (!(error instanceof ArchivedObjectError)) throw error;
          throw new RestoreError(
            `the object ${name} of the topic ${topic.name} is archived; retrieve the archived objects of the backup ${manifest.id} first`,
          );
        }
      });
    }
}

async function archivedObjects(store: ReadableObjectStore): Promise<Set<string>> {
  const names = new Set<string>();
  for await (const object of store.list(DATA)) if (object.isArchived) names.add(object.name);
  return names;
}

/** The controller would reject the group only after all records have been copied. */
function checkGroupKinds({ groups }: Contents, facts: TargetFacts): void {
  for (const { groupId, isShare, positions } of groups)
    if (positions.length > 0 && facts.groups.get(groupId)?.isShare === !isShare)
      throw new RestoreError(
        `the group ${groupId} is ${isShare ? 'not ' : ''}a share group here, unlike in the backup; delete the group first`,
      );
}

async function enforcesAcls(admin: Admin): Promise<boolean> {
  try {
    await admin.listAcls({ resource: 'cluster' });
    return true;
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'SECURITY_DISABLED') return false;
    throw error;
  }
}

/** Removes the parts that the cluster cannot accept, and returns the users that the restore adds. */
async function planAccess(
  admin: Admin,
  image: MetadataImage,
  parts: Set<RestorePart>,
  { only }: RestoreOptions,
  warnings: string[],
): Promise<string[]> {
  if (parts.has('acls') && image.acls.size > 0 && !(await enforcesAcls(admin))) {
    if (only) throw new RestoreError('the cluster cannot store ACLs; set security.acls on its nodes first');
    parts.delete('acls');
    warnings.push(
      'The ACLs are not restored, and every client can read the data, because the cluster has no security.acls config',
    );
  }
  const users = new Set(
    parts.has('users') ? Array.from(image.scramCredentials.values(), ({ user }) => user) : [],
  );
  const kept =
    users.size === 0
      ? []
      : (await admin.listUsers()).map(({ user }) => user).filter((user) => users.has(user));
  if (kept.length > 0) warnings.push(`Existing users keep their passwords: ${listOf(kept)}`);
  const brokerIds = [...image.brokerConfigs.keys()].filter((id) => id !== ALL_BROKERS);
  if (parts.has('configs') && brokerIds.length > 0)
    warnings.push(
      `The dynamic configs of individual brokers are not restored: ${listOf(brokerIds.map(String).sort())}`,
    );
  return [...users].filter((user) => !kept.includes(user)).sort();
}

async function planSessionEnds(
  admin: Admin,
  image: MetadataImage,
  parts: ReadonlySet<RestorePart>,
  warnings: string[],
): Promise<boolean> {
  if (image.sessionEnds.size === 0 || !(parts.has('users') || parts.has('acls'))) return false;
  if ((await admin.describeQuorum()).catalogueLevel >= FEATURE_LEVEL.sessions) return true;
  warnings.push(
    `Revoked tokens are valid until they expire, because the cluster is below feature level ${FEATURE_LEVEL.sessions}`,
  );
  return false;
}

/**
 * Plans the offsets that a restore skips, so that no new job of a queue gets the id of a lost one.
 * Returns for each job topic, by name, the offsets at which its partitions continue. A resumed restore may skip more
 * than its first run, but never less.
 *
 * @throws RestoreError
 */
async function planResumeOffsets(
  { admin }: Target,
  facts: TargetFacts,
  manifest: Manifest,
  topics: readonly TopicPlan[],
): Promise<Map<string, number[]>> {
  if ((await admin.describeQuorum()).catalogueLevel < FEATURE_LEVEL.standbys)
    throw new RestoreError(
      `--unique-job-ids requires feature level ${FEATURE_LEVEL.standbys}; to restore without it, pass --no-unique-job-ids`,
    );
  const planned = new Map<string, number[]>();
  for (const { name, config, partitions } of topics) {
    if (config.queueGroup === undefined) continue;
    // A point in time ends before the backup, and the replaced topic may have skipped offsets in an earlier restore.
    const backedUp = manifest.topics.find((topic) => topic.name === name)?.partitions ?? [];
    const replaced = Array.from({ length: facts.topics.get(name)?.partitionCount ?? 0 }, (_, partition) => ({
      topic: name,
      partition,
    }));
    const current = replaced.length > 0 ? await admin.listOffsets(replaced, 'latest') : [];
    const lostMs = Math.max(0, facts.wallMs - manifest.timeMs);
    planned.set(
      name,
      partitions.map(({ partition, selection }) =>
        Math.max(
          resumeOffsetAfter(Math.max(selection.endOffset, backedUp[partition]?.endOffset ?? 0), lostMs),
          resumeOffsetAfter(current[partition]?.offset ?? 0, 0),
        ),
      ),
    );
  }
  return planned;
}
