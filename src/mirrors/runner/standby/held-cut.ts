/** Reads the cut that a standby holds, and prepares its promotion. */

import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import {
  type CutPosition,
  DescribeHeldCut,
  type HeldCut,
  SealStandby,
} from '../../protocol/messages/standby.ts';
import type { RemoteCluster } from '../remote-cluster.ts';

export type { HeldCut } from '../../protocol/messages/standby.ts';

/** Returns the held cut, or undefined if the mirror keeps no standby. */
export async function describeHeldCut(target: RemoteCluster, mirror: string): Promise<HeldCut | undefined> {
  try {
    const { cut } = await target.retry(() =>
      target.sendAny(DescribeHeldCut, { mirror, withItemKeys: false }),
    );
    return cut ?? undefined;
  } catch (error) {
    // A target of an earlier release has no standbys.
    if (error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION') return undefined;
    throw error;
  }
}

/**
 * Stops the cuts, and resets the standby's metadata to the held one. That can change which topics have a name, so a
 * promotion lists them afterwards. With `isSealed` false, the cuts continue.
 */
export async function sealStandby(target: RemoteCluster, mirror: string, isSealed = true): Promise<HeldCut> {
  return await target.retry(() => target.sendAny(SealStandby, { mirror, isSealed }));
}

/** Returns where a partition of a copy ends in the cut. One that is newer than the cut is empty there. */
export function positionIn({ topics }: HeldCut, topicId: string, partition: number): CutPosition {
  const found = topics
    .find((each) => each.topicId === topicId)
    ?.partitions.find((each) => each.partition === partition);
  return (
    found ?? {
      partition,
      startOffset: 0,
      stableOffset: 0,
      endOffset: 0,
      lastEpoch: -1,
      committingProducerIds: [],
    }
  );
}

/** Returns the outcome of a transaction that is open at the end of the cut. The producer id is that in the copy. */
export const isCommittedIn = ({ committingProducerIds }: CutPosition, producerId: number): boolean =>
  committingProducerIds.includes(producerId);
