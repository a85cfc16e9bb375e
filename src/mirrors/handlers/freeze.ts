/** The APIs of a planned switch. The controller stores the freeze, and partition leaders confirm it. */

import { isFrozen } from '../../core/cluster/metadata/sections/freezes.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import {
  AlterFreeze,
  ConfirmFrozen,
  DescribeFreezes,
  DrainKeyedWrites,
} from '../../core/protocol/messages/freeze.ts';
import { forwardedToController } from '../../core/server/apis/forward.ts';
import { serves } from '../../core/server/apis/serves.ts';

export const alterFreeze = forwardedToController(AlterFreeze);
export const describeFreezes = forwardedToController(DescribeFreezes);

export const drainKeyedWrites = serves(DrainKeyedWrites, async ({ keyedWrites }) => ({
  throttleTimeMs: 0,
  unfinished: await keyedWrites.drain(),
}));

export const confirmFrozen = serves(ConfirmFrozen, async ({ image, catchUp, replicas }, request) => {
  await catchUp.confirm({ until: ({ index }) => index >= request.metadataIndex }).catch(() => {});
  for (const { topicId, partition } of request.partitions) {
    const name = `${image().topics.get(topicId)?.name ?? topicId}-${partition}`;
    const replica = replicas.partition(topicId, partition);
    const log = replica?.log;
    if (!log || typeof replica.ledFor(-1, -1) !== 'object')
      throw new KafkaError('NOT_LEADER_OR_FOLLOWER', `the leader of ${name} is offline or has changed`);
    const pending = (problem: string) => new KafkaError('OFFSET_NOT_AVAILABLE', `${name} ${problem}`);
    if (image().index < request.metadataIndex || !isFrozen(image(), topicId))
      throw pending('is not frozen yet');
    if (log.highWatermark < log.logEndOffset) throw pending('has records that are not replicated yet');
    if (log.lastStableOffset < log.logEndOffset)
      throw pending(`has an open transaction at offset ${log.lastStableOffset}`);
  }
  return { throttleTimeMs: 0 };
});
