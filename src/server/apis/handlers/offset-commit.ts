import { OffsetCommit } from '../../../protocol/messages/offset-commit.ts';
import { ownerOf } from '../group-clients.ts';
import { afterPoolCheck, isPooled } from '../pooled-connections.ts';
import { serves } from '../serves.ts';

export const offsetCommit = serves(OffsetCommit, (context, request, from) => {
  const { caller } = from;
  return afterPoolCheck(context, request, 'commit', from, () => {
    const connection = { connectionId: caller.connectionId, isPooled: isPooled(caller) };
    return context.coordinator.commitOffsets(request, connection, ownerOf(context, from));
  });
});
