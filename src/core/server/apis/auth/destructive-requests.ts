/**
 * Selects the requests that can destroy data, or grant the permission to. While the access settings of nodes differ,
 * they are authorized by the strictest. A new API with the action `manage` counts unless it is listed here,
 * or its feature says otherwise.
 */

import type { MetadataImage } from '../../../cluster/metadata/image.ts';
import { apiActionOf } from '../../../protocol/access/actions.ts';
import { configResourceOf, type Fields } from '../../../security/admission.ts';
import type { ServedApi } from '../serves.ts';

type IsDestructive = (request: never, image: MetadataImage) => boolean;

const never = () => false;

const BY_API: Readonly<Record<string, IsDestructive>> = {
  CreateTopics: never,
  CreatePartitions: never,
  // Workers store their settings as group configs, and flows link their queues. Neither shortens a retention.
  IncrementalAlterConfigs: (request: Fields, { rules }) =>
    !rules.onlyLinksTopics(request) &&
    (request.resources as Fields[]).some((resource) => configResourceOf(resource).resourceType !== 'group'),
};

/** Returns the predicate for the requests of an API. */
export function destructiveRequestsOf({ api, isDestructive }: ServedApi): IsDestructive {
  const { action, role } = apiActionOf(api);
  return isDestructive ?? BY_API[api.name] ?? (() => action === 'manage' || role === 'standby-target');
}
