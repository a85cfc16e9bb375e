import { api } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { array, int8, string, struct } from '../schema.ts';

/** Entries that allow the principal an operation from any host. */
const entries = () =>
  array(
    struct({
      resourceType: int8(),
      resourceName: string(),
      patternType: int8(),
      operation: int8(),
      keyPattern: string(),
    }),
  );

/** Grants, replaces or revokes a role, together with its ACL entries. It changes all or nothing, and can be repeated. */
export const AlterRole = api({
  key: 10220,
  name: 'AlterRole',
  since: FEATURE_LEVEL.roles,
  access: [{ operation: 'alter', on: 'cluster' }],
  request: struct({
    principal: string(),
    role: string(64),
    name: string(),
    /** The options as a query string, or null to revoke the role. */
    options: string().nullable(),
    added: entries(),
    removed: entries(),
  }),
  response: struct({}),
});
