import { SyncGroup } from '../../../protocol/messages/sync-group.ts';
import { unlessAbandoned } from '../group-clients.ts';
import { serves } from '../serves.ts';

export const syncGroup = serves(SyncGroup, ({ coordinator }, request, from) =>
  unlessAbandoned(from, () => coordinator.abandoned(request), coordinator.sync(request)),
);
