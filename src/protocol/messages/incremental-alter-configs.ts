import type { RequestOf, ResponseOf } from '../api.ts';
import { api } from '../api.ts';
import { array, bool, int8, string, struct } from '../schema.ts';
import { alteredResources, refuseResources } from './altered-resources.ts';

/** Sets (0) or deletes (1) single configs of topics (resourceType 2), or changes lists (2 append, 3 subtract). */
export const IncrementalAlterConfigs = api({
  key: 44,
  name: 'IncrementalAlterConfigs',
  minVersion: 0,
  maxVersion: 0,
  kafka: { versions: [0, 1], flexible: 1 },
  access: [{ operation: 'alterConfigs', on: 'config', named: 'resources' }],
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
  refusal: refuseResources,
});

export type IncrementalAlterConfigsRequest = RequestOf<typeof IncrementalAlterConfigs>;
export type IncrementalAlterConfigsResponse = ResponseOf<typeof IncrementalAlterConfigs>;
