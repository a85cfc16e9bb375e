import { OffsetDelete } from '../../../protocol/messages/offset-delete.ts';
import { serves } from '../serves.ts';

export const offsetDelete = serves(OffsetDelete, ({ coordinator }, request) =>
  coordinator.deleteOffsets(request),
);
