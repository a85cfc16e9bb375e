import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, bool, bytes, int16, int32, string, struct } from '../schema.ts';

/**
 * Joins or rejoins a classic group. The response is sent once all members have joined. The group leader's
 * response lists the members, so that it can assign partitions.
 */
export const JoinGroup = api({
  key: 11,
  name: 'JoinGroup',
  since: 4,
  kafka: { versions: [0, 9], flexible: 6 },
  access: [{ operation: 'read', on: 'group', named: 'groupId' }],
  request: struct({
    groupId: string(),
    sessionTimeoutMs: int32(),
    /**
     * The time allowed for rejoining during a rebalance. It is -1 in version 0, which uses the session
     * timeout.
     */
    rebalanceTimeoutMs: int32().since(1).default(-1),
    /** The member id assigned by the coordinator. Empty on the first join (KIP-394). */
    memberId: string(),
    groupInstanceId: string().since(5).nullable(),
    protocolType: string(),
    /** The protocols that the member supports, in order of preference. */
    protocols: array(struct({ name: string(), metadata: bytes() })),
    /** A human-readable reason for joining (KIP-800). */
    reason: string().since(8).nullable().optional(),
  }),
  response: struct({
    throttleTimeMs: int32().since(2),
    errorCode: int16(),
    generationId: int32().default(-1),
    protocolType: string().since(7).nullable(),
    protocolName: string().nullable({ since: 7 }),
    leader: string(),
    /**
     * Set for a static leader that rejoined with a new member id and must not recompute the assignment
     * (KIP-814).
     */
    skipAssignment: bool().since(9),
    memberId: string(),
    members: array(
      struct({ memberId: string(), groupInstanceId: string().since(5).nullable(), metadata: bytes() }),
    ),
  }),
  errorResponse: ({ memberId }, { code }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    generationId: -1,
    protocolType: null,
    protocolName: null,
    leader: '',
    skipAssignment: false,
    memberId,
    members: [],
  }),
});

export type JoinGroupRequest = RequestOf<typeof JoinGroup>;
export type JoinGroupResponse = ResponseOf<typeof JoinGroup>;
