import { CreateAcls } from '../../../protocol/messages/create-acls.ts';
import { forwardedToController } from '../forward.ts';
import { requiringAcls } from '../serves.ts';

export const createAcls = requiringAcls(forwardedToController(CreateAcls));
