import { DeleteAcls } from '../../protocol/messages/delete-acls.ts';
import { passedOn } from '../forward.ts';
import { ifHeeded } from '../serves.ts';

export const deleteAcls = ifHeeded(passedOn(DeleteAcls));
