import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, bytes, int16, int32, string, struct } from '../schema.ts';

/**
 * Distributes the assignments of a classic group: the leader sends all of them, and each member receives its
 * own.
 */
export const SyncGroup = api({
  key: 14,
  name: 'SyncGroup',
  since: 4,
  kafka: { versions: [0, 5], flexible: 4 },
  access: [{ operation: 'read', on: 'group', named: 'groupId' }],
  request: struct({
    groupId: string(),
    generationId: int32(),
    memberId: string(),
    groupInstanceId: string().since(3).nullable(),
    protocolType: string().since(5).nullable(),
    protocolName: string().since(5).nullable(),
    /** The assignments of all members. Empty unless the sender is the group leader. */
    assignments: array(struct({ memberId: string(), assignment: bytes() })),
  }),
  response: struct({
    throttleTimeMs: int32().since(1),
    errorCode: int16(),
    protocolType: string().since(5).nullable(),
    protocolName: string().since(5).nullable(),
    assignment: bytes(),
  }),
  errorResponse: (_, { code }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    protocolType: null,
    protocolName: null,
    assignment: new Uint8Array(0),
  }),
});

export type SyncGroupRequest = RequestOf<typeof SyncGroup>;
export type SyncGroupResponse = ResponseOf<typeof SyncGroup>;
