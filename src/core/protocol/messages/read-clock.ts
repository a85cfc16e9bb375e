import { NODES_ONLY } from '../access/access.ts';
import { api } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { int16, int32, int64, struct } from '../schema.ts';

/** Reads the clock of another node's machine, so that the nodes can agree on the time. */
export const ReadClock = api({
  key: 10230,
  name: 'ReadClock',
  since: FEATURE_LEVEL.agreedTime,
  access: NODES_ONLY,
  request: struct({ nodeId: int32() }),
  response: struct({
    errorCode: int16(),
    wallMs: int64(),
    /** The node's agreed time, or -1 if it has none. */
    agreedMs: int64().default(-1),
  }),
});
