import { api, type ResponseOf } from '../api.ts';
import { array, int8, int16, int32, string, struct } from '../schema.ts';

/**
 * The key with which Odradek's client finds the coordinator without naming a group. It requires no
 * authorization.
 */
export const ANY_COORDINATOR = '*';

const isForAny = (keys: readonly string[]) => keys.length === 1 && keys[0] === ANY_COORDINATOR;

/**
 * Finds the coordinator of a group (`keyType` 0) or a transactional id (1). Kafka's versions up to 3 look up
 * one key and use the top-level fields. Later versions use lists.
 */
export const FindCoordinator = api({
  key: 10,
  name: 'FindCoordinator',
  kafka: { versions: [0, 6], flexible: 3 },
  access: [
    {
      operation: 'describe',
      on: 'group',
      named: 'key',
      when: ({ keyType, coordinatorKeys }) => keyType === 0 && coordinatorKeys.length === 0,
    },
    {
      operation: 'describe',
      on: 'group',
      named: 'coordinatorKeys',
      when: ({ keyType, coordinatorKeys }) => keyType === 0 && !isForAny(coordinatorKeys),
    },
    {
      operation: 'describe',
      on: 'transactionalId',
      named: 'key',
      when: ({ keyType, coordinatorKeys }) => keyType !== 0 && coordinatorKeys.length === 0,
    },
    {
      operation: 'describe',
      on: 'transactionalId',
      named: 'coordinatorKeys',
      when: ({ keyType }) => keyType !== 0,
    },
  ],
  distinct: { request: ['coordinatorKeys'] },
  request: struct({
    key: string().until(3).optional(),
    keyType: int8().since(1),
    coordinatorKeys: array(string()).since(4),
  }),
  response: struct({
    throttleTimeMs: int32().since(1),
    errorCode: int16().until(3).optional(),
    errorMessage: string().since(1).until(3).nullable().optional(),
    nodeId: int32().until(3).optional(),
    host: string().until(3).optional(),
    port: int32().until(3).optional(),
    coordinators: array(
      struct({
        key: string(),
        nodeId: int32(),
        host: string(),
        port: int32(),
        errorCode: int16(),
        errorMessage: string().nullable(),
      }),
    ).since(4),
  }),
  errorResponse: ({ key, coordinatorKeys }, { code, message }) => {
    const noCoordinator = { errorCode: code, errorMessage: message, nodeId: -1, host: '', port: -1 };
    const keys = coordinatorKeys.length > 0 ? coordinatorKeys : [key];
    return {
      throttleTimeMs: 0,
      ...noCoordinator,
      coordinators: keys.map((each) => ({ key: each, ...noCoordinator })),
    };
  },
});

export type FindCoordinatorResponse = ResponseOf<typeof FindCoordinator>;
