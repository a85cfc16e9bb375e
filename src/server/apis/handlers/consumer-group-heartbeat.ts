import { ConsumerGroupHeartbeat } from '../../../protocol/messages/consumer-group-heartbeat.ts';
import { clientOf, watchMember } from '../group-clients.ts';
import { serves } from '../serves.ts';

export const consumerGroupHeartbeat = serves(ConsumerGroupHeartbeat, (context, request, from) => {
  watchMember(context, request, from);
  return context.coordinator.heartbeat(request, clientOf(context, from));
});
