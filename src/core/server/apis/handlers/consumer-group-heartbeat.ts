import { ConsumerGroupHeartbeat } from '../../../protocol/messages/consumer-group-heartbeat.ts';
import { clientOf, watchMember } from '../group-clients.ts';
import { afterPoolCheck } from '../pooled-connections.ts';
import { serves } from '../serves.ts';

export const consumerGroupHeartbeat = serves(ConsumerGroupHeartbeat, (context, request, from) => {
  watchMember(context, request, from);
  return afterPoolCheck(context, request, 'heartbeat', from, () =>
    context.coordinator.heartbeat(request, clientOf(context, from)),
  );
});
