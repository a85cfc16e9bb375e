/** Finds options that do nothing, because they are misspelt or belong to another client. */

import { didYouMean } from '../platform/text/nearest.ts';
import type { AdminOptions, NewTopic } from './admin/types.ts';
import { CLUSTER_DEFAULTS, type Cluster } from './cluster/cluster.ts';
import { type ConsumerOptions, type ConsumerRecord, consumerSettings } from './consumer/options.ts';
import { OTHER_OPTIONS } from './kafkajs-hints.ts';
import { unknownIn } from './option-rules.ts';
import type { OdradekOptions } from './options.ts';
import { type ProducerOptions, producerSettings } from './producer/options.ts';
import type { ProducerRecord } from './producer/record.ts';
import type { ShareConsumerOptions } from './share/types.ts';
import type { Abortable } from './waiting.ts';
import type { WriteTimeout } from './write-deadline.ts';

/** Requires a key for every option of `T`, so that the compiler reports options missing from the lists below. */
type Names<T> = { readonly [Name in keyof Required<T>]: unknown };

const client: Names<OdradekOptions> = {
  ...CLUSTER_DEFAULTS,
  bootstrap: 0,
  clientId: 0,
  connectTimeoutMs: 0,
  responseBytesMax: 0,
  logger: 0,
  sasl: 0,
  oneAddress: 0,
  clusterId: 0,
  tracing: 0,
  json: 0,
  allJobs: 0,
  edition: 0,
};
const producer: Names<ProducerOptions> = {
  ...producerSettings({}).limits,
  acks: 0,
  idempotent: 0,
  compression: 0,
  compressionLevel: 0,
  partitioner: 0,
  key: 0,
  value: 0,
  transactionalId: 0,
};
const consumer: Names<ConsumerOptions> = {
  ...consumerSettings({}).limits,
  group: 0,
  from: 0,
  autoOffsetReset: 0,
  autoCommit: 0,
  autoRecover: 0,
  groupInstanceId: 0,
  rackId: 0,
  assignor: 0,
  keys: 0,
  keyPrefix: 0,
  key: 0,
  value: 0,
  isolationLevel: 0,
  onDeserializationError: 0,
};
const shareConsumer: Names<ShareConsumerOptions> = {
  group: 0,
  topics: 0,
  key: 0,
  value: 0,
  pollRecordsMax: 0,
};
const admin: Names<AdminOptions> = { timeoutMs: 0, signal: 0 };
const topic: Names<NewTopic> = {
  name: 0,
  partitions: 0,
  replicationFactor: 0,
  configs: 0,
  ifNotExists: 0,
  allowsOffline: 0,
};
/**
 * The field names that `send` accepts. They include those of a consumed record, so that it can be resent
 * unchanged.
 */
const record: Names<ProducerRecord<never, never> & ConsumerRecord<never, never>> = {
  topic: 0,
  key: 0,
  value: 0,
  partition: 0,
  timestamp: 0,
  headers: 0,
  offset: 0,
  leaderEpoch: 0,
  expectedEndOffset: 0,
};
const send: Names<Abortable & WriteTimeout> = { ...admin, deadline: 0 };
const NAMES = { client, producer, consumer, shareConsumer, admin, topic, record, send };

/** Returns a warning with a suggested replacement for each unknown option in `given`. */
export function unknownOptions(what: keyof typeof NAMES, given: object): string[] {
  const names = NAMES[what];
  const others: Readonly<Record<string, string>> = OTHER_OPTIONS[what];
  const unknown = (name: string) => {
    const instead = Object.hasOwn(others, name)
      ? `; write ${others[name]}`
      : didYouMean(name, Object.keys(names));
    return `${what}: ${name} is unknown and does nothing${instead}`;
  };
  return unknownIn(given, names, { unknown });
}

/** Logs each of those warnings once per client. */
export function warnOfUnknown(cluster: Cluster, what: keyof typeof NAMES, given: object): void {
  for (const problem of unknownOptions(what, given)) cluster.warnOnce(problem);
}
