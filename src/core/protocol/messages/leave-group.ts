import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, int16, int32, string, struct } from '../schema.ts';

/**
 * Removes members from a group. Versions up to 2 remove only the sender. Later versions accept a
 * list, which lets an administrator remove static members (KIP-345).
 */
export const LeaveGroup = api({
  key: 13,
  name: 'LeaveGroup',
  since: 4,
  kafka: { versions: [0, 5], flexible: 4 },
  access: [{ operation: 'read', on: 'group', named: 'groupId' }],
  request: struct({
    groupId: string(),
    memberId: string().until(2).optional(),
    members: array(
      struct({
        memberId: string(),
        groupInstanceId: string().nullable(),
        reason: string().since(5).nullable().optional(),
      }),
    ).since(3),
  }),
  response: struct({
    throttleTimeMs: int32().since(1),
    errorCode: int16(),
    members: array(
      struct({ memberId: string(), groupInstanceId: string().nullable(), errorCode: int16() }),
    ).since(3),
  }),
  errorResponse: (_, { code }) => ({ throttleTimeMs: 0, errorCode: code, members: [] }),
});

export type LeaveGroupRequest = RequestOf<typeof LeaveGroup>;
export type LeaveGroupResponse = ResponseOf<typeof LeaveGroup>;
