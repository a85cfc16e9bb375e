/**
 * Maps option and method names of other clients, mostly KafkaJS, to their equivalents for use in error
 * messages.
 */

import { ClientError } from './errors.ts';

const RETRY = 'retryBackoffMs of the client';

/**
 * Maps other clients' option names to their Odradek equivalents. Similar names are omitted, because
 * `unknownOptions` suggests those automatically.
 */
export const OTHER_OPTIONS = {
  client: {
    brokers: 'bootstrap',
    servers: 'bootstrap',
    group: 'client.consumer({ group })',
    groupId: 'client.consumer({ group })',
    logLevel: 'logger',
    retry: 'retryBackoffMs',
    ssl: "a bootstrap of 'wss://...', and in Node.js tls: { ca, cert, key }",
  },
  producer: { maxInFlightRequests: 'requestsInFlightMax', retry: RETRY },
  consumer: {
    eachMessage: 'for await (const record of consumer)',
    fromBeginning: "autoOffsetReset: 'earliest'",
    maxBytes: 'fetchBytesMax',
    maxWaitTimeInMs: 'fetchWaitMs',
    minBytes: 'fetchBytesMin',
    readUncommitted: 'isolationLevel',
    retry: RETRY,
    topic: 'consumer.subscribe(topic)',
    topics: 'consumer.subscribe(topics)',
  },
  shareConsumer: { autoOffsetReset: "admin.alterConfigs({ group }, { 'share.auto.offset.reset': ... })" },
  admin: { retry: 'timeoutMs' },
  topic: { topic: 'name' },
};

const CONNECT = 'remove the call, because the client connects on demand';

const OTHER_METHODS = {
  producer: {
    connect: CONNECT,
    disconnect: 'write close()',
    sendBatch: 'write sendMany([{ topic, key, value }, ...])',
    transaction: 'write client.producer({ transactionalId }).transaction(async (tx) => ...)',
  },
  consumer: {
    connect: CONNECT,
    disconnect: 'write close()',
    stop: 'write close()',
    commitOffsets: 'write commitSync()',
  },
  admin: { connect: CONNECT, disconnect: 'remove the call, because an admin client holds no resources' },
};

/**
 * Adds stubs for KafkaJS methods to a class. Each throws an error that names the equivalent. The stubs help
 * JavaScript users and are not part of the class's type.
 */
export function addKafkaJsStubs(
  what: keyof typeof OTHER_METHODS,
  { prototype }: { readonly prototype: object },
): void {
  for (const [name, instead] of Object.entries(OTHER_METHODS[what])) {
    const value = () => {
      throw new ClientError('INVALID_STATE', `${what}: there is no ${name}(): ${instead}`);
    };
    Object.defineProperty(prototype, name, { value });
  }
}
