import { NODES_ONLY } from '../access/access.ts';
import { api } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { bool, bytes, int16, int32, struct } from '../schema.ts';

/** Tests whether one node can reach another, also with packets of the full size. */
export const ProbeNode = api({
  key: 10116,
  name: 'ProbeNode',
  since: FEATURE_LEVEL.degradedBrokers,
  access: NODES_ONLY,
  request: struct({ brokerId: int32(), padding: bytes() }),
  response: struct({
    errorCode: int16(),
    /** True if the responding node's own probes of the sender fail. */
    isUnreachable: bool(),
  }),
});
