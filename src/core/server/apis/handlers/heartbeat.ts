import { Heartbeat } from '../../../protocol/messages/heartbeat.ts';
import { clientOf } from '../group-clients.ts';
import { afterPoolCheck } from '../pooled-connections.ts';
import { serves } from '../serves.ts';

export const heartbeat = serves(Heartbeat, (context, request, from) =>
  afterPoolCheck(context, request, 'heartbeat', from, () =>
    context.coordinator.classicHeartbeat(request, clientOf(context, from)),
  ),
);
