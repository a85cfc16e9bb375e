/** Restores groups, configs, users, ACLs and quotas. A value that the cluster already has is never replaced. */

import { check } from '../../../core/client/admin/retry.ts';
import { addTo } from '../../../core/client/grouping.ts';
import { ALL_BROKERS, DEFAULT_FACTOR } from '../../../core/cluster/metadata/broker-configs.ts';
import type { MetadataImage } from '../../../core/cluster/metadata/image.ts';
import { inOrder } from '../../../core/cluster/metadata/in-order.ts';
import { isFeeder } from '../../../core/cluster/metadata/roles.ts';
import { quotaEntityKey } from '../../../core/cluster/metadata/sections/client-quotas.ts';
import { markerOf } from '../../../core/cluster/metadata/sections/roles.ts';
import { AlterClientQuotas } from '../../../core/protocol/messages/alter-client-quotas.ts';
import { CreateAcls } from '../../../core/protocol/messages/create-acls.ts';
import { DescribeClientQuotas } from '../../../core/protocol/messages/describe-client-quotas.ts';
import { RestoreState, type RestoreStateRequest } from '../../protocol/messages/restore.ts';
import type { RestorePlan } from './plan.ts';
import { inRequests, type Target } from './target.ts';

const NOTHING: RestoreStateRequest = { credentials: [], offsets: [], sharePartitions: [] };

/** Restores the cluster-wide dynamic configs. */
export async function restoreClusterConfigs(
  { admin }: Target,
  { image, skippedConfigs }: RestorePlan,
): Promise<void> {
  const configs = new Map(image.brokerConfigs.get(ALL_BROKERS));
  // The cluster that receives the backup may have fewer nodes.
  configs.delete(DEFAULT_FACTOR);
  for (const name of skippedConfigs) configs.delete(name);
  for (const { name, source } of await admin.describeConfigs({ broker: 'all' }))
    if (source === 'dynamic-default') configs.delete(name);
  if (configs.size > 0) await admin.alterConfigs({ broker: 'all' }, Object.fromEntries(configs));
}

/** Restores the positions of all groups in the staged topics, whose ids `idOf` returns. */
export async function restorePositions(
  target: Target,
  { groups }: RestorePlan,
  idOf: (topic: string) => string,
): Promise<void> {
  const offsets = groups
    .filter(({ isShare }) => !isShare)
    .flatMap(({ groupId, owner, positions }) => {
      const byTopic = new Map<string, RestoreStateRequest['offsets'][number]['partitions']>();
      for (const { topic, partition, offset, metadata } of positions)
        addTo(byTopic, idOf(topic), { partition, offset, metadata });
      return [...byTopic].flatMap(([topicId, all]) =>
        Array.from(inRequests(all), (partitions) => ({ groupId, owner, topicId, partitions })),
      );
    });
  for (const some of inRequests(offsets, ({ partitions }) => partitions.length))
    await target.send(RestoreState, { ...NOTHING, offsets: some });
  const shares = groups
    .filter(({ isShare }) => isShare)
    .flatMap(({ groupId, owner, positions }) =>
      positions.map(({ topic, partition, offset, ranges }) => ({
        groupId,
        owner,
        topicId: idOf(topic),
        partition,
        startOffset: offset,
        ranges: [...ranges],
      })),
    );
  for (const sharePartitions of inRequests(shares, ({ ranges }) => 1 + ranges.length))
    await target.send(RestoreState, { ...NOTHING, sharePartitions });
}

/** Records which topics the staged ones continue, and up to which offsets. */
export async function restoreOrigins(
  target: Target,
  { image, topics, resumeOffsets }: RestorePlan,
  idOf: (topic: string) => string,
): Promise<void> {
  const all = topics
    .filter(({ name, source }) => name === source.name)
    .map(({ name, source, partitions }) => {
      const ends = partitions.map(({ selection }) => selection.endOffset);
      const { restoredMs = 0, origins = [] } = image.topicOrigins.get(source.id) ?? {};
      const clipped = (offsets: readonly number[] = []) =>
        offsets.map((offset, partition) => Math.min(offset, ends[partition] ?? 0));
      return {
        topicId: idOf(name),
        origins: [
          ...origins.map((origin) => ({
            ...origin,
            endOffsets: clipped(origin.endOffsets),
            resumeOffsets: clipped(origin.resumeOffsets),
          })),
          {
            topicId: source.id,
            restoredMs,
            endOffsets: ends,
            resumeOffsets: [...(resumeOffsets.get(name) ?? [])],
          },
        ],
      };
    });
  for (const lineages of inRequests(
    all,
    ({ origins }) => origins.flatMap(({ endOffsets }) => endOffsets).length,
  ))
    await target.send(RestoreState, { ...NOTHING, lineages });
}

/** Restores the configs of the planned groups, or those of all groups. */
export async function restoreGroupConfigs(
  { admin }: Target,
  { image, groups, parts }: RestorePlan,
): Promise<void> {
  const planned = new Set(groups.map(({ groupId }) => groupId));
  for (const [group, { overrides }] of inOrder(image.groupConfigs)) {
    if (!parts.has('configs') && !planned.has(group)) continue;
    // The configs of a group depend on each other, so two sets are not merged.
    const isConfigured = (await admin.describeConfigs({ group })).some(({ source }) => source === 'group');
    if (!isConfigured) await admin.alterConfigs({ group }, Object.fromEntries(overrides));
  }
}

/** Restores the planned users, quotas and ACLs. */
export async function restoreAccess(
  target: Target,
  { image, parts, storesSessionEnds }: RestorePlan,
): Promise<void> {
  // A revoked token must be rejected before its grants return.
  if (storesSessionEnds)
    for (const sessionEnds of inRequests(inOrder(image.sessionEnds).map(([key, atMs]) => ({ key, atMs }))))
      await target.send(RestoreState, { ...NOTHING, sessionEnds });
  if (parts.has('users')) await restoreUsers(target, image);
  if (parts.has('quotas')) await restoreQuotas(target, image);
  if (parts.has('acls')) await restoreAcls(target, image);
}

async function restoreUsers(target: Target, image: MetadataImage): Promise<void> {
  // An existing user gets no credential for another mechanism either, which would make the old password valid.
  const users = new Set((await target.admin.listUsers()).map(({ user }) => user));
  const byUser = new Map<string, RestoreStateRequest['credentials']>();
  for (const [, credential] of inOrder(image.scramCredentials))
    if (!users.has(credential.user)) addTo(byUser, credential.user, credential);
  for (const some of inRequests(byUser.values()))
    await target.send(RestoreState, { ...NOTHING, credentials: some.flat() });
}

async function restoreAcls(target: Target, image: MetadataImage): Promise<void> {
  const markers = inOrder(image.roles).flatMap(([, role]) => (isFeeder(role) ? [] : markerOf(role)));
  const acls = [...markers, ...inOrder(image.acls).map(([, acl]) => acl)].map(({ patternType, ...acl }) => ({
    ...acl,
    resourcePatternType: patternType,
  }));
  for (const creations of inRequests(acls))
    await target.retry(async (attempt) =>
      (await target.cluster.sendAny(CreateAcls, { creations, isRestored: true }, attempt)).results.forEach(
        check,
      ),
    );
}

async function restoreQuotas(target: Target, image: MetadataImage): Promise<void> {
  if (image.clientQuotas.size === 0) return;
  const existing = await target.send(DescribeClientQuotas, { components: [], strict: false });
  check(existing);
  const known = new Set(existing.entries?.map(({ entity }) => quotaEntityKey(entity)));
  const quotas = inOrder(image.clientQuotas)
    .filter(([key]) => !known.has(key))
    .map(([, { entity, values }]) => ({
      entity: [...entity],
      ops: inOrder(values).map(([key, value]) => ({ key, value, remove: false })),
    }));
  for (const entries of inRequests(quotas))
    await target.retry(async (attempt) =>
      (
        await target.cluster.sendAny(AlterClientQuotas, { entries, validateOnly: false }, attempt)
      ).entries.forEach(check),
    );
}
