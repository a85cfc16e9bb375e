import { DeleteGroups } from '../../../protocol/messages/delete-groups.ts';
import { serves } from '../serves.ts';

export const deleteGroups = serves(DeleteGroups, ({ coordinator }, request) =>
  coordinator.deleteGroups(request),
);
