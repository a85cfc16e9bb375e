import { ALTERING_CONFIGS } from '../access/access.ts';
import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, bool, int8, string, struct } from '../schema.ts';
import { alteredResources, rejectResources } from './altered-resources.ts';

/**
 * Changes individual configs. `configOperation` is 0 (set), 1 (delete), 2 (append to a list) or 3 (subtract
 * from a list).
 */
export const IncrementalAlterConfigs = api({
  key: 44,
  name: 'IncrementalAlterConfigs',
  kafka: { versions: [0, 1], flexible: 1 },
  access: ALTERING_CONFIGS,
  distinct: { response: ['responses'] },
  request: struct({
    resources: array(
      struct({
        resourceType: int8(),
        resourceName: string(),
        configs: array(struct({ name: string(), configOperation: int8(), value: string().nullable() })),
      }),
    ),
    validateOnly: bool(),
  }),
  response: alteredResources(),
  errorResponse: rejectResources,
});

export type IncrementalAlterConfigsRequest = RequestOf<typeof IncrementalAlterConfigs>;
export type IncrementalAlterConfigsResponse = ResponseOf<typeof IncrementalAlterConfigs>;
