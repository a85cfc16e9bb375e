import { DeleteAcls } from '../../../protocol/messages/delete-acls.ts';
import { forwardedToController } from '../forward.ts';
import { requiringAcls } from '../serves.ts';

export const deleteAcls = requiringAcls(forwardedToController(DeleteAcls));
