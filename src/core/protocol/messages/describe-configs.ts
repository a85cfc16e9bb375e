import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, bool, int8, int16, int32, string, struct } from '../schema.ts';

/** Returns the configs of topics (`resourceType` 2) and brokers (4), with the source of each value. */
export const DescribeConfigs = api({
  key: 32,
  name: 'DescribeConfigs',
  kafka: { versions: [1, 4], flexible: 4 },
  access: [{ operation: 'describeConfigs', on: 'config', named: 'resources' }],
  distinct: { request: ['resources'] },
  request: struct({
    resources: array(
      struct({
        resourceType: int8(),
        resourceName: string(),
        /** The config keys to describe, or null for all keys. */
        configurationKeys: array(string()).nullable(),
      }),
    ),
    includeSynonyms: bool(),
    includeDocumentation: bool().since(3),
  }),
  response: struct({
    throttleTimeMs: int32(),
    results: array(
      struct({
        errorCode: int16(),
        errorMessage: string().nullable(),
        resourceType: int8(),
        resourceName: string(),
        configs: array(
          struct({
            name: string(),
            value: string().nullable(),
            readOnly: bool(),
            /**
             * The origin of the value (Kafka's ConfigSource), such as 1 for a topic config, 4 for a static
             * broker config or 5 for the default.
             */
            configSource: int8().default(-1),
            isSensitive: bool(),
            synonyms: array(struct({ name: string(), value: string().nullable(), source: int8() })),
            configType: int8().since(3),
            documentation: string().since(3).nullable(),
          }),
        ),
      }),
    ),
  }),
  errorResponse: ({ resources }, { code, message }) => ({
    throttleTimeMs: 0,
    results: resources.map(({ resourceType, resourceName }) => ({
      errorCode: code,
      errorMessage: message,
      resourceType,
      resourceName,
      configs: [],
    })),
  }),
});

export type DescribeConfigsRequest = RequestOf<typeof DescribeConfigs>;
export type DescribeConfigsResponse = ResponseOf<typeof DescribeConfigs>;

/** A read-only broker config with the version of the broker's package. */
export const BROKER_VERSION = 'odradek.version';
/** A read-only broker config that lists the listeners which accept unauthenticated remote clients. */
export const OPEN_LISTENERS = 'open.listeners';
/** A read-only broker config with one line for each reason why the broker has missed its erasure deadline. */
export const OVERDUE_ERASURES = 'erasure.overdue';
