import { type AclImage, filterProblem, matchesFilter } from '../../../cluster/metadata/acls.ts';
import { entriesIn } from '../../../cluster/metadata/roles.ts';
import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { DescribeAcls, type DescribeAclsResponse } from '../../../protocol/messages/describe-acls.ts';
import { requiringAcls, serves } from '../serves.ts';

export const describeAcls = requiringAcls(
  serves(DescribeAcls, (context, filter, { caller }) => {
    const problem = filterProblem(filter);
    if (problem) throw new KafkaError('INVALID_REQUEST', problem);
    // A client that cannot see a key pattern would take the entry for a grant on all keys, and might copy it as one.
    const showsKeys =
      caller.encoding === 'websocket' && (caller.catalogueVersion ?? 0) >= FEATURE_LEVEL.keyAcls;
    // The CLI of an earlier release finds roles only as markers.
    const showsRoles =
      filter.withRoles ||
      (caller.encoding === 'websocket' && (caller.catalogueVersion ?? 0) < FEATURE_LEVEL.roles);
    const { superUsers, allowEveryoneIfNoAclFound } = context.access;
    const image = context.image();
    const found = (showsRoles ? entriesIn(image) : [...image.acls.values()]).filter(
      (acl) => matchesFilter(acl, filter) && (showsKeys || !acl.keyPattern),
    );
    return {
      throttleTimeMs: 0,
      errorCode: ERROR_CODE.NONE,
      errorMessage: null,
      resources: byResource(found),
      bypass: filter.withRoles ? { superUsers: [...superUsers], allowEveryoneIfNoAclFound } : null,
    };
  }),
);

type Described = DescribeAclsResponse['resources'][number];

function byResource(found: readonly AclImage[]): Described[] {
  const resources = new Map<string, Described>();
  for (const { resourceType, resourceName, patternType, ...acl } of found) {
    const key = `${resourceType} ${patternType} ${resourceName}`;
    const resource = resources.get(key) ?? { resourceType, resourceName, patternType, acls: [] };
    resource.acls.push(acl);
    resources.set(key, resource);
  }
  return [...resources.entries()].sort(([left], [right]) => (left < right ? -1 : 1)).map(([, each]) => each);
}
