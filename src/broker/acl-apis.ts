import { type AclImage, filterProblem, isWanted } from '../metadata/acls.ts';
import { ERROR_CODE, KafkaError } from '../protocol/errors.ts';
import { CreateAcls } from '../protocol/messages/create-acls.ts';
import { DeleteAcls } from '../protocol/messages/delete-acls.ts';
import { DescribeAcls, type DescribeAclsResponse } from '../protocol/messages/describe-acls.ts';
import { isPeer } from './caller.ts';
import { passedOn } from './forward.ts';
import { type ServedApi, serves } from './serves.ts';

/** Wraps an ACL API so that clients get SECURITY_DISABLED if this node does not enforce ACLs. */
function ifHeeded(served: ServedApi): ServedApi {
  const handler: ServedApi['handler'] = (context, request, from) => {
    if (!context.access.isOn && !isPeer(from))
      throw new KafkaError(
        'SECURITY_DISABLED',
        'ACLs are disabled on this node; set security.acls in its config',
      );
    return served.handler(context, request, from);
  };
  return { ...served, handler };
}

export const createAcls = ifHeeded(passedOn(CreateAcls));
export const deleteAcls = ifHeeded(passedOn(DeleteAcls));

export const describeAcls = ifHeeded(
  serves(DescribeAcls, (context, filter) => {
    const problem = filterProblem(filter);
    if (problem) throw new KafkaError('INVALID_REQUEST', problem);
    const found = [...context.image().acls.values()].filter((acl) => isWanted(acl, filter));
    return {
      throttleTimeMs: 0,
      errorCode: ERROR_CODE.NONE,
      errorMessage: null,
      resources: byResource(found),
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
