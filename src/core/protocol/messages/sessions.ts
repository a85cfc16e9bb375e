/** The APIs with which operators manage sessions and rotate passwords. */

import { api } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { array, bool, bytes, int8, int32, int64, string, struct } from '../schema.ts';

const VERSIONS = { since: FEATURE_LEVEL.sessions, minVersion: 0, maxVersion: 0 };
const VIEWER = [{ operation: 'describe', on: 'cluster' }] as const;
const ADMINISTRATOR = [{ operation: 'alter', on: 'cluster' }] as const;

export const LISTED_SESSIONS_MAX = 1000;
export const CHECKED_ACLS_MAX = 1000;

/** Lists the sessions on the node that receives the request. */
export const DescribeSessions = api({
  key: 10200,
  name: 'DescribeSessions',
  ...VERSIONS,
  // Many services may describe the cluster, and must not see the names and addresses of all users.
  access: ADMINISTRATOR,
  request: struct({ principal: string().nullable() }),
  response: struct({
    count: int32(),
    sessions: array(
      struct({
        principal: string(),
        mechanism: string(),
        hasOldPassword: bool(),
        clientId: string().nullable(),
        address: string(),
        protocol: string(),
        startedAtMs: int64(),
      }),
      LISTED_SESSIONS_MAX,
    ),
  }),
});

/** Ends the sessions of a principal on all nodes, and revokes the tokens that it was issued so far. */
export const EndSessions = api({
  key: 10201,
  name: 'EndSessions',
  ...VERSIONS,
  access: ADMINISTRATOR,
  request: struct({ principal: string(1024) }),
  response: struct({ atMs: int64() }),
});

/** Describes what belongs to a user name, even if no such user exists. SCRAM shows the salts to every caller. */
export const DescribeUser = api({
  key: 10202,
  name: 'DescribeUser',
  ...VERSIONS,
  access: VIEWER,
  request: struct({ user: string() }),
  response: struct({
    credentials: array(struct({ mechanism: int8(), salt: bytes(), iterations: int32() })),
    isRotating: bool(),
    isSuperUser: bool(),
    grants: int32(),
    quotas: int32(),
    /** True if replacing the password ends its sessions. */
    endsReplacedSessions: bool(),
    /** True if removing the user removes its grants and quotas. */
    removesGrants: bool(),
  }),
});

export const ROTATION_STEP = { add: 0, revokeOld: 1, revokeNew: 2 } as const;

/** Gives a user a second password, or revokes one of the two. */
export const RotatePassword = api({
  key: 10203,
  name: 'RotatePassword',
  ...VERSIONS,
  access: ADMINISTRATOR,
  request: struct({
    user: string(),
    step: int8(),
    /** For `add`, the new password, hashed with the salt of each of the user's credentials. */
    hashes: array(struct({ mechanism: int8(), salt: bytes(), saltedPassword: bytes() }), 2),
  }),
  response: struct({ isRotating: bool() }),
});

/** Returns for each ACL why no caller can match it under the config of this node, or null. */
export const CheckAcls = api({
  key: 10204,
  name: 'CheckAcls',
  ...VERSIONS,
  access: VIEWER,
  request: struct({
    acls: array(
      struct({
        principal: string(),
        host: string(),
        isDenial: bool(),
        hasKeyPattern: bool(),
        readsTopic: bool(),
      }),
      CHECKED_ACLS_MAX,
    ),
  }),
  response: struct({ reasons: array(string().nullable(), CHECKED_ACLS_MAX) }),
});
