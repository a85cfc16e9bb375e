import { api } from '../api.ts';
import { array, int8, int16, int32, string, struct } from '../schema.ts';

/** Kafka's ConfigResource.Type for the subscriptions to clients' metrics (KIP-714). */
const CLIENT_METRICS = 16;

/**
 * Lists config resources (KIP-1142). Version 0 lists only client metrics subscriptions. Later versions list
 * the requested types, or all types if none is given.
 */
export const ListConfigResources = api({
  key: 74,
  name: 'ListConfigResources',
  since: 4,
  kafka: { versions: [0, 1], flexible: 0 },
  access: [{ operation: 'describeConfigs', on: 'cluster' }],
  request: struct({ resourceTypes: array(int8()).since(1) }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    configResources: array(
      struct({ resourceName: string(), resourceType: int8().since(1).default(CLIENT_METRICS) }),
    ),
  }),
  errorResponse: (_, { code }) => ({ throttleTimeMs: 0, errorCode: code, configResources: [] }),
});
