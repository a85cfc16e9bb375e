import { Heartbeat } from '../../../protocol/messages/heartbeat.ts';
import { clientOf } from '../group-clients.ts';
import { serves } from '../serves.ts';

export const heartbeat = serves(Heartbeat, (context, request, from) =>
  context.coordinator.classicHeartbeat(request, clientOf(context, from)),
);
