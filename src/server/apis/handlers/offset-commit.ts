import { OffsetCommit } from '../../../protocol/messages/offset-commit.ts';
import { ownerOf } from '../group-clients.ts';
import { serves } from '../serves.ts';

export const offsetCommit = serves(OffsetCommit, (context, request, from) =>
  context.coordinator.commitOffsets(request, from.caller.connectionId, ownerOf(context, from)),
);
