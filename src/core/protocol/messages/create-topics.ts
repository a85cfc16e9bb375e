import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { ZERO_UUID } from '../bytes/uuid.ts';
import { array, bool, int8, int16, int32, string, struct, uuid } from '../schema.ts';

/** Creates topics. A partition count or replication factor of -1 selects the cluster default. */
export const CreateTopics = api({
  key: 19,
  name: 'CreateTopics',
  kafka: { versions: [2, 7], flexible: 5 },
  access: [
    { operation: 'create', on: 'topic', named: 'topics', orOnCluster: 'create' },
    { operation: 'write', on: 'topic', named: 'topics', inConfigs: 'delayTargets' },
    // Without these two, the response omits a topic's configs, and the size of a topic that it did not create.
    { operation: 'describeConfigs', on: 'topic', isDeferred: true },
    { operation: 'describe', on: 'topic', isDeferred: true },
  ],
  distinct: { response: ['topics'] },
  request: struct({
    topics: array(
      struct({
        name: string(),
        numPartitions: int32(),
        replicationFactor: int16(),
        /** A manual placement of the replicas. If it is empty, the controller places them. */
        assignments: array(struct({ partitionIndex: int32(), brokerIds: array(int32()) })),
        configs: array(struct({ name: string(), value: string().nullable() })),
        /** If too few brokers are online, offline ones get replicas too, as long as the topic is writable. */
        allowsOffline: bool().notInKafka().sinceProtocol(23, { ignorable: true }).optional(),
      }),
    ),
    timeoutMs: int32().default(60_000),
    validateOnly: bool(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    topics: array(
      struct({
        name: string(),
        topicId: uuid().since(7),
        errorCode: int16(),
        errorMessage: string().nullable(),
        /** The error code that explains why the topic's `configs` could not be returned. */
        topicConfigErrorCode: int16().since(5).tagged(0).optional(),
        numPartitions: int32().since(5).default(-1),
        replicationFactor: int16().since(5).default(-1),
        configs: array(
          struct({
            name: string(),
            value: string().nullable(),
            readOnly: bool(),
            /** The origin of the value (Kafka's ConfigSource), as in a DescribeConfigs response. */
            configSource: int8().default(-1),
            isSensitive: bool(),
          }),
        )
          .since(5)
          .nullable()
          .optional(),
      }),
    ),
  }),
  errorResponse: ({ topics }, { code, message }) => ({
    throttleTimeMs: 0,
    topics: topics.map(({ name }) => ({
      name,
      topicId: ZERO_UUID,
      errorCode: code,
      errorMessage: message,
      numPartitions: -1,
      replicationFactor: -1,
    })),
  }),
});

export type CreateTopicsRequest = RequestOf<typeof CreateTopics>;
export type CreateTopicsResponse = ResponseOf<typeof CreateTopics>;
