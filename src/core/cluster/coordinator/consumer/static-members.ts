/**
 * Static membership (KIP-345). A static member has a `group.instance.id` and keeps its partitions across
 * restarts. Only one process at a time can use an instance id.
 */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { ConsumerGroupHeartbeatRequest } from '../../../protocol/messages/consumer-group-heartbeat.ts';
import { JOIN_EPOCH, STATIC_LEAVE_EPOCH } from '../validate.ts';
import type { Group } from './group.ts';
import type { Member } from './member.ts';

type Named = Pick<ConsumerGroupHeartbeatRequest, 'memberId' | 'memberEpoch' | 'instanceId'>;

/** Finds another member that has the request's instance id. */
export function holderOf(group: Group, { memberId, instanceId }: Named): Member | undefined {
  if (instanceId === null) return undefined;
  return [...group.members.values()].find(
    (member) => member.instanceId === instanceId && member.memberId !== memberId,
  );
}

export const fenced = ({ instanceId }: Named): KafkaError =>
  new KafkaError('FENCED_INSTANCE_ID', `another process has taken over ${instanceId} (group.instance.id)`);

/**
 * Returns the static member that the joining member replaces, if any. `isInUse` reports whether the current
 * holder of the instance id may still be consuming.
 */
export function predecessorOf(
  group: Group,
  request: Named,
  isInUse: (holder: Member) => boolean,
): Member | undefined {
  const holder = holderOf(group, request);
  if (!holder) return undefined;
  if (request.memberEpoch !== JOIN_EPOCH) throw fenced(request);
  // In the classic protocol, the newest process always takes over an instance id. The same rule applies here
  // if a classic member holds the id, so that a static member can upgrade to the consumer protocol.
  const isReleased = holder.memberEpoch === STATIC_LEAVE_EPOCH || holder.classic !== null;
  if (!isReleased && isInUse(holder))
    throw new KafkaError(
      'UNRELEASED_INSTANCE_ID',
      `the group.instance.id ${request.instanceId} is in use by the live member ${holder.memberId}`,
    );
  return holder;
}
