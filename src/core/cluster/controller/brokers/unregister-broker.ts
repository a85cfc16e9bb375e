/** Removes a retired broker from the cluster's metadata, and admits it again. */

import type { ResponseOf } from '../../../protocol/api.ts';
import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../protocol/feature-levels.ts';
import type { AdmitBroker } from '../../../protocol/messages/admit-broker.ts';
import type { UnregisterBroker } from '../../../protocol/messages/unregister-broker.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import { type Decision, Draft } from '../draft.ts';
import type { FeatureLevels } from '../feature-levels.ts';
import { replaceBroker } from './broker-configs.ts';

/**
 * Unlike Kafka, this rejects a broker that still has replicas. Its registration holds the directory id, without
 * which a broker that returns with an empty disk could be elected as if it had its data.
 */
export function unregisterBroker(
  image: MetadataImage,
  brokerId: number,
  voterIds: readonly number[],
  featureLevels: FeatureLevels,
): Decision<ResponseOf<typeof UnregisterBroker>> {
  const broker = image.brokers.get(brokerId);
  if (!broker) throw new KafkaError('BROKER_ID_NOT_REGISTERED', `broker ${brokerId} is not registered`);
  const inUse = (reason: string) => new KafkaError('INVALID_REQUEST', `broker ${brokerId} ${reason}`);
  const topic = image
    .sortedTopics()
    .find(({ partitions }) => partitions.some(({ replicas }) => replicas.includes(brokerId)));
  if (topic) throw inUse(`has a replica of ${topic.name}; run "odradek cluster drain ${brokerId}" first`);
  if (voterIds.includes(brokerId))
    throw inUse(`is a voter; run "odradek quorum remove-voter --id ${brokerId}" first`);
  // The `cluster remove` of release 1.0.0 recognizes this message, and relies on it being the last check.
  if (!broker.fenced) throw inUse('is running; shut it down first');

  const draft = new Draft(image);
  // The broker may itself be what holds the feature level below the one that its removal requires.
  featureLevels.raise(draft, brokerId);
  requireLevel(draft.image, FEATURE_LEVEL.unregisterBroker, 'unregistering a broker requires');
  if (image.brokerConfigs.has(brokerId)) replaceBroker(draft, String(brokerId), [], {});
  draft.push({ type: 'UnregisterBroker', brokerId, brokerEpoch: broker.epoch });
  if (draft.image.featureLevel >= FEATURE_LEVEL.removedBrokers)
    draft.push({ type: 'RemovedBroker', brokerId, directoryId: broker.directoryId });
  draft.note({ brokerId }, 'Unregistered a broker');
  return { draft, reply: () => ({ throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, errorMessage: null }) };
}

export function admitBroker(
  image: MetadataImage,
  brokerId: number,
): Decision<ResponseOf<typeof AdmitBroker>> {
  if (!image.removedBrokers.has(brokerId))
    throw new KafkaError('BROKER_ID_NOT_REGISTERED', `broker ${brokerId} was not removed`);
  const draft = new Draft(image);
  draft.push({ type: 'RemovedBroker', brokerId, directoryId: null });
  draft.note({ brokerId }, 'Admitted a removed broker again');
  return { draft, reply: () => ({ throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, errorMessage: null }) };
}
