import { CreateAcls } from '../../protocol/messages/create-acls.ts';
import { passedOn } from '../forward.ts';
import { ifHeeded } from '../serves.ts';

export const createAcls = ifHeeded(passedOn(CreateAcls));
