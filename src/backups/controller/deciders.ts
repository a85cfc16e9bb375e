/** The requests of a restore, which the controller decides. */

import { type ControllerFeature, decider } from '../../core/cluster/controller/deciders.ts';
import { BeginRestore, DescribeRestores, EndRestore, RestoreState } from '../protocol/messages/restore.ts';
import { beginRestore, describeRestores, endRestore, restoreState } from './restores.ts';

export const RESTORE_CONTROLLER: ControllerFeature = {
  deciders: (config, topics) => [
    decider(BeginRestore, (image, request, entropy) => beginRestore(image, request, entropy, topics), {
      createsTopics: true,
    }),
    decider(RestoreState, (image, request, { wallMs }) => restoreState(image, request, wallMs, config), {
      isFreezable: true,
      isDated: true,
    }),
    decider(EndRestore, endRestore, { isFreezable: true }),
    decider(DescribeRestores, describeRestores),
  ],
};
