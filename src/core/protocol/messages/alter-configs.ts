import { ALTERING_CONFIGS } from '../access/access.ts';
import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, bool, int8, string, struct } from '../schema.ts';
import { alteredResources, rejectResources } from './altered-resources.ts';

/** Replaces all configs of the given resources. Omitted configs revert to their defaults. */
export const AlterConfigs = api({
  key: 33,
  name: 'AlterConfigs',
  since: 4,
  kafka: { versions: [0, 2], flexible: 2 },
  access: ALTERING_CONFIGS,
  distinct: { response: ['responses'] },
  request: struct({
    resources: array(
      struct({
        resourceType: int8(),
        resourceName: string(),
        configs: array(struct({ name: string(), value: string().nullable() })),
      }),
    ),
    validateOnly: bool(),
  }),
  response: alteredResources(),
  errorResponse: rejectResources,
});

export type AlterConfigsRequest = RequestOf<typeof AlterConfigs>;
export type AlterConfigsResponse = ResponseOf<typeof AlterConfigs>;
