/** Rejects the changes to a former primary that belong to the cluster which has taken over in a planned switch. */

import type { Draft } from '../../core/cluster/controller/draft.ts';
import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import type { MetadataRecord } from '../../core/cluster/metadata/records.ts';
import { type FreezeImage, freezeError, movedReason } from '../../core/cluster/metadata/sections/freezes.ts';
import { sessionEndKey } from '../../core/cluster/metadata/session-end-keys.ts';
import { CLUSTER_SPECIFIC_CONFIGS } from '../../core/cluster/metadata/topic-config.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FREEZE_STATE } from '../../core/protocol/messages/freeze.ts';
import { isSelectedByDefault } from '../metadata/standby-selection.ts';
import { feedersOf, isAdministrator, keptPrincipalsOf } from './standbys/access.ts';

/** A node that has not learned of the move yet still forwards the requests of applications, which must retry. */
const RETRIABLE_MS = 1_000;

/** @throws KafkaError if the draft has a change that the standby would have followed before the switch */
export function checkNotMoved(draft: Draft, wallMs: number): void {
  for (const freeze of draft.base.freezes.values()) {
    if (freeze.state !== FREEZE_STATE.moved) continue;
    if (!freeze.isWhole) {
      if (draft.records.some((record) => isMovedTopic(draft, freeze, record)))
        throw freezeError(freeze, 'THROTTLING_QUOTA_EXCEEDED');
      continue;
    }
    const operators = new Set([draft.base, draft.image].flatMap(operatorsOf));
    if (draft.records.some((record) => isMoved(draft, freeze, operators, record)))
      throw new KafkaError(
        Math.abs(wallMs - freeze.changedMs) < RETRIABLE_MS ? 'THROTTLING_QUOTA_EXCEEDED' : 'POLICY_VIOLATION',
        `${movedReason(freeze)}; make the change there`,
      );
  }
}

/** True if the record alters a topic that has moved. */
function isMovedTopic({ base }: Draft, { topics }: FreezeImage, record: MetadataRecord): boolean {
  if (record.type === 'Partition')
    return topics.has(record.topicId) && !base.partition(record.topicId, record.partition);
  return (
    record.type === 'Config' && topics.has(record.topicId) && !CLUSTER_SPECIFIC_CONFIGS.test(record.name)
  );
}

/** True if the record must not be written after a switch of the whole cluster. */
function isMoved(
  draft: Draft,
  freeze: FreezeImage,
  operators: ReadonlySet<string>,
  record: MetadataRecord,
): boolean {
  const { base, image } = draft;
  const isFollowed = (topicId: string) =>
    isSelectedByDefault((image.topics.get(topicId) ?? base.topics.get(topicId))?.name ?? '');
  switch (record.type) {
    case 'Topic':
    case 'PublishTopic':
      // After the reversal, `checkNotReserved` rejects the names that the mirror selects.
      return base.standbyCuts.size === 0 && isFollowed(record.topicId);
    case 'RemoveTopic':
      return freeze.topics.has(record.topicId) && isFollowed(record.topicId);
    case 'Partition':
    case 'Config':
      return isMovedTopic(draft, freeze, record) && isFollowed(record.topicId);
    case 'Role':
    case 'RemoveRole':
    case 'AccessControlEntry':
    case 'RemoveAccessControlEntry':
      return !operators.has(record.principal);
    case 'ScramCredential':
    case 'RemoveScramCredential':
      return !operators.has(`User:${record.user}`);
    case 'SessionEnd':
      return ![...operators].map(sessionEndKey).includes(record.key);
    case 'GroupConfig':
    case 'ClientQuota':
      return true;
    default:
      return false;
  }
}

/** Returns the principals that run this cluster. A standby keeps their access, so it can only be changed here. */
const operatorsOf = (image: MetadataImage): string[] =>
  image.standbyCuts.size > 0
    ? [...image.standbyCuts.values()].flatMap((cut) => [...keptPrincipalsOf(image, cut)])
    : [
        ...[...image.acls.values()].filter(isAdministrator).map(({ principal }) => principal),
        ...feedersOf(image),
      ];
