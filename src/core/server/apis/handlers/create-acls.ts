import { OPERATION, PERMISSION, RESOURCE } from '../../../protocol/access/access.ts';
import { AlterRole } from '../../../protocol/messages/alter-role.ts';
import { CreateAcls, type CreateAclsResponse } from '../../../protocol/messages/create-acls.ts';
import { unmatchedReason } from '../../../security/unmatched-acls.ts';
import { forwardedToController } from '../forward.ts';
import { loggable } from '../logging/loggable.ts';
import { isPeer } from '../request-context.ts';
import { requiringAcls, serves } from '../serves.ts';

const forwarded = forwardedToController(CreateAcls);

/** Kafka's response has no room for a warning, so the node logs one line for the request. */
export const createAcls = requiringAcls(
  serves(
    CreateAcls,
    async (context, request, from) => {
      const response = (await forwarded.handler(context, request, from)) as CreateAclsResponse;
      if (isPeer(from)) return response;
      const unmatched = request.creations.flatMap((creation, at) => {
        const { principal, host, permissionType, keyPattern, operation, resourceType } = creation;
        const acl = {
          principal,
          host,
          isDenial: permissionType === PERMISSION.deny,
          hasKeyPattern: Boolean(keyPattern),
          readsTopic: operation === OPERATION.read && resourceType === RESOURCE.topic,
        };
        const reason =
          response.results[at]?.errorCode === 0 && unmatchedReason(acl, context.authenticator.issuers);
        return reason ? [{ principal, reason }] : [];
      });
      if (unmatched.length > 0)
        context.logger.warn(
          loggable({ ...unmatched[0], count: unmatched.length }),
          'A new ACL does not match the callers that it names',
        );
      return response;
    },
    { isForwarded: true },
  ),
);

export const alterRole = requiringAcls(forwardedToController(AlterRole));
