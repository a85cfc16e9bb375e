/**
 * Maps option and method names of other clients, mostly KafkaJS, to their equivalents for use in error
 * messages.
 */

import { ClientError } from './errors.ts';

interface Warner {
  warnOnce(message: string): void;
}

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
    eachBatch: 'consumer.run(handler, { batch: {} })',
    eachMessage: 'consumer.run(handler)',
    fromBeginning: "autoOffsetReset: 'earliest' for true, or 'latest' for false",
    maxBytes: 'fetchBytesMax',
    maxWaitTimeInMs: 'fetchWaitMs',
    minBytes: 'fetchBytesMin',
    readUncommitted: 'isolationLevel',
    retry: `attempts and backoff of run for handlers, or ${RETRY} for requests`,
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
    commitOffsets: 'write commitSync([{ topic, partition, offset: record.offset + 1 }])',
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

const CLIENT_EVENTS = 'status connected disconnected clusterReset leaderMoved throttled';
const PRODUCER_EVENTS = 'retry waiting deliveryFailed batchSplit';
const CONSUMER_EVENTS = 'retry rebalance assigned revoked lost truncated handlerRetry deadLetter';
const EVENTS = {
  client: `${CLIENT_EVENTS} ${PRODUCER_EVENTS} ${CONSUMER_EVENTS}`,
  producer: PRODUCER_EVENTS,
  consumer: CONSUMER_EVENTS,
};

/** Warns of a listener for an event that is never emitted, such as `consumer.crash`. */
export function checkEvent(cluster: Warner, what: keyof typeof EVENTS, name: string): void {
  const known = new Set(EVENTS[what].split(' '));
  if (known.has(name)) return;
  const advice = /crash|error/.test(name)
    ? 'the failing call, such as run, rejects'
    : `use ${[...known].join(', ')}`;
  cluster.warnOnce(`${what}: there is no event ${String(name)}, so its listener is never called; ${advice}`);
}

const CALLBACKS = ['onAssigned', 'onRevoked', 'onLost'];

/** Warns of a second argument of `subscribe` that has no effect, such as a listener with Java's method names. */
export function checkRebalanceListener(cluster: Warner, listener: object): void {
  const java = CALLBACKS.map((name) => name.replace('on', 'onPartitions')).filter((name) => name in listener);
  // An object that has a known callback may have other members for its own use.
  const isUsed = CALLBACKS.some((name) => name in listener);
  const own = Object.keys(listener).filter((name) => !isUsed || /^on[A-Z]/.test(name));
  const [unknown = typeof listener === 'function' && !isUsed ? 'a function' : undefined] = [
    ...java,
    ...own,
  ].filter((name) => !CALLBACKS.includes(name));
  if (unknown)
    cluster.warnOnce(`subscribe: ${unknown} is ignored; the second argument is { ${CALLBACKS.join(', ')} }`);
}
