import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { int16, int32, string, struct } from '../schema.ts';

/** Keeps a classic group member's session alive. The response indicates whether the member must rejoin. */
export const Heartbeat = api({
  key: 12,
  name: 'Heartbeat',
  since: 4,
  kafka: { versions: [0, 4], flexible: 4 },
  access: [{ operation: 'read', on: 'group', named: 'groupId' }],
  request: struct({
    groupId: string(),
    generationId: int32(),
    memberId: string(),
    groupInstanceId: string().since(3).nullable(),
  }),
  response: struct({ throttleTimeMs: int32().since(1), errorCode: int16() }),
  errorResponse: (_, { code }) => ({ throttleTimeMs: 0, errorCode: code }),
});

export type HeartbeatRequest = RequestOf<typeof Heartbeat>;
export type HeartbeatResponse = ResponseOf<typeof Heartbeat>;
