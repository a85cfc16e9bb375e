import { api, type ResponseOf } from '../api.ts';
import { array, int16, int32, string, struct } from '../schema.ts';

/** Deletes empty groups and their offsets. */
export const DeleteGroups = api({
  key: 42,
  name: 'DeleteGroups',
  kafka: { versions: [0, 3], flexible: 2 },
  access: [{ operation: 'delete', on: 'group', named: 'groupsNames' }],
  distinct: { request: ['groupsNames'] },
  request: struct({
    groupsNames: array(string()),
  }),
  response: struct({
    throttleTimeMs: int32(),
    results: array(
      struct({
        groupId: string(),
        errorCode: int16(),
        errorMessage: string().since(3).nullable().sinceProtocol(13, { ignorable: true }).optional(),
      }),
    ),
  }),
  errorResponse: ({ groupsNames }, { code }) => ({
    throttleTimeMs: 0,
    results: groupsNames.map((groupId) => ({ groupId, errorCode: code })),
  }),
});

export type DeleteGroupsResponse = ResponseOf<typeof DeleteGroups>;
