/** The requests of mirrors, standbys and planned switches, which the controller decides. */

import { type ControllerFeature, decider } from '../../core/cluster/controller/deciders.ts';
import { AlterFreeze, DescribeFreezes } from '../../core/protocol/messages/freeze.ts';
import {
  DescribeMirrors,
  MirrorHeartbeat,
  MirrorPositions,
  MirrorTopics,
  PromoteMirror,
} from '../protocol/messages/mirror.ts';
import { ReverseMirror, RewindMirror } from '../protocol/messages/rewind.ts';
import {
  DescribeHeldCut,
  RecoverTopic,
  RetireStandby,
  SealStandby,
  StoreStandbyCut,
} from '../protocol/messages/standby.ts';
import { alterFreeze, describeFreezes } from './freezes.ts';
import { sampleFreezes, sampleMirrors } from './metrics.ts';
import { describeMirrors, mirrorHeartbeat, mirrorPositions, mirrorTopics, promoteMirror } from './mirrors.ts';
import { checkNotMoved } from './moved-changes.ts';
import { reverseMirror, rewindMirror } from './rewinds.ts';
import { describeHeldCut, retireStandby, sealStandby, storeCut } from './standbys/cuts.ts';
import { recoverTopic } from './standbys/topics.ts';

export const MIRROR_CONTROLLER: ControllerFeature = {
  deciders: (config, topics) => [
    decider(MirrorHeartbeat, (image, request, { wallMs }) =>
      mirrorHeartbeat(image, request, wallMs, config.deleteDelayMsMax),
    ),
    decider(
      MirrorTopics,
      (image, request, entropy) => mirrorTopics(image, request, entropy, topics, config),
      { createsTopics: true, isDated: true },
    ),
    decider(MirrorPositions, (image, request, { wallMs }) => mirrorPositions(image, request, wallMs, config)),
    decider(PromoteMirror, (image, request, { wallMs }) => promoteMirror(image, request, wallMs)),
    decider(DescribeMirrors, (image, { mirror }, { wallMs }) => describeMirrors(image, mirror, wallMs)),
    decider(AlterFreeze, (image, request, { wallMs }) => alterFreeze(image, request, wallMs)),
    decider(DescribeFreezes, (image, _, { wallMs }) => describeFreezes(image, wallMs)),
    decider(RewindMirror, rewindMirror),
    decider(ReverseMirror, (image, request, { wallMs }) => reverseMirror(image, request, wallMs)),
    decider(StoreStandbyCut, (image, request, { wallMs }) => storeCut(image, request, wallMs, config), {
      isDated: true,
    }),
    decider(DescribeHeldCut, describeHeldCut),
    decider(SealStandby, (image, request, { wallMs }) => sealStandby(image, request, wallMs, config)),
    decider(RetireStandby, (image, { name }, { wallMs }) => retireStandby(image, name, wallMs)),
    decider(RecoverTopic, recoverTopic),
  ],
  checkChange: checkNotMoved,
  sample(image, wallMs, sample) {
    sampleFreezes(image, wallMs, sample);
    sampleMirrors(image, wallMs, sample);
  },
};
