import { KafkaError } from '../../../protocol/errors/errors.ts';
import { rejectionFor } from '../../../protocol/errors/rejection.ts';
import { OffsetCommit } from '../../../protocol/messages/offset-commit.ts';
import { ownerOf } from '../group-clients.ts';
import { afterPoolCheck, isPooled } from '../pooled-connections.ts';
import { serves } from '../serves.ts';
import { checkExactCommit } from '../validation/exact-integers.ts';

export const offsetCommit = serves(OffsetCommit, (context, request, from) => {
  const { caller } = from;
  // Kafka's consumers before 2.2 commit with an empty group id unless they are given one.
  if (request.groupId === '' && caller.encoding !== 'kafka')
    return rejectionFor(OffsetCommit, request, new KafkaError('INVALID_GROUP_ID'));
  checkExactCommit(request);
  return afterPoolCheck(context, request, 'commit', from, () => {
    const connection = { connectionId: caller.connectionId, isPooled: isPooled(caller) };
    return context.coordinator.commitOffsets(request, connection, ownerOf(context, from));
  });
});
