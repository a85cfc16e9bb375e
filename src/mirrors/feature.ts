/** What mirrors and standbys add to a node. `metadata/index.ts` has what they add to the cluster metadata. */

import { cutSourcesOf } from '../backups/coordinator/cut-sources.ts';
import type { Feature } from '../core/server/feature.ts';
import { MIRROR_CONTROLLER } from './controller/deciders.ts';
import { StandbyCoordinator } from './coordinator/coordinator.ts';
import * as freezeApis from './handlers/freeze.ts';
import * as mirrorApis from './handlers/mirror.ts';
import * as rewindApis from './handlers/rewind.ts';
import * as standbyApis from './handlers/standby.ts';
import { neededByHeldCut } from './metadata/sections/standby-cuts.ts';
import { neededByStandbys } from './metadata/sections/standbys.ts';

export const MIRRORS: Feature = {
  apis: [freezeApis, mirrorApis, rewindApis, standbyApis].flatMap((apis) => Object.values(apis)),
  controller: MIRROR_CONTROLLER,
  attach: (node) => ({
    coordinator: new StandbyCoordinator(cutSourcesOf(node)),
    logHolds: {
      uncompactedFromOffset: (log, nowWallMs) =>
        Math.min(
          neededByHeldCut(node.store.image, log.topicId, log.partition),
          // A full disk would stop the source, whereas a standby only has to wait for a later cut.
          log.overridesHolds ? Number.POSITIVE_INFINITY : neededByStandbys(node.store.image, log, nowWallMs),
        ),
    },
  }),
};
