import { array, int32, int64, string, struct } from '../schema.ts';

/** The current leader, returned with NOT_LEADER_OR_FOLLOWER, or -1 if it is unknown (KIP-951). */
export const currentLeader = () =>
  struct({ leaderId: int32().default(-1), leaderEpoch: int32().default(-1) });

export const NO_LEADER = { leaderId: -1, leaderEpoch: -1 };

/** The addresses of the leaders referenced in the response (KIP-951). */
export const nodeEndpoints = () =>
  array(struct({ nodeId: int32(), host: string(), port: int32(), rack: string().nullable() })).optional();

/** Odradek extension: the offsets that a partition has skipped, which are no lag. Null if there are none. */
export const offsetGaps = () =>
  array(struct({ baseOffset: int64(), endOffset: int64() }))
    .nullable()
    .notInKafka()
    .sinceProtocol(19, { ignorable: true })
    .optional();
