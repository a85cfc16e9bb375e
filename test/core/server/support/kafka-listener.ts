import { afterAll, afterEach, beforeAll } from 'vitest';
import type { Logger } from '../../../../src/core/platform/ports.ts';
import { nodeClock } from '../../../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../../../src/core/platform/time/timers.ts';
import { ZERO_UUID } from '../../../../src/core/protocol/bytes/uuid.ts';
import { COMPRESSION, type CompressionId } from '../../../../src/core/protocol/codecs/compression.ts';
import { errorDefinition } from '../../../../src/core/protocol/errors/errors.ts';
import { Fetch } from '../../../../src/core/protocol/messages/fetch.ts';
import { Metadata } from '../../../../src/core/protocol/messages/metadata.ts';
import { Produce } from '../../../../src/core/protocol/messages/produce.ts';
import { RecordBatchBuilder } from '../../../../src/core/protocol/records/record-batch-builder.ts';
import { RpcClient } from '../../../../src/core/transport/rpc/rpc-client.ts';
import { WsDialer } from '../../../../src/core/transport/websocket/ws-dialer.ts';
import { startCluster } from '../../../../src/testing/start-cluster.ts';
import { KafkaPeer } from './kafka-peer.ts';

/** Starts one node with a topic `t` for a test file, and returns helpers that send requests to it. */
export function kafkaListener() {
  /** The lines logged at `error`, each of which means that a handler threw unexpectedly. */
  const bugs: unknown[] = [];
  const ignore = () => {};
  const logger: Logger = {
    debug: ignore,
    info: ignore,
    warn: ignore,
    error: (fields, message) => void bugs.push({ message, ...fields }),
    child: () => logger,
  };
  const peers: KafkaPeer[] = [];
  let cluster: Awaited<ReturnType<typeof startCluster>>;
  beforeAll(async () => {
    cluster = await startCluster({ nodes: 1, topics: ['t'], logger });
  });
  afterEach(() => {
    for (const peer of peers.splice(0)) peer.close();
  });
  afterAll(() => cluster.stop());

  const node = () => cluster.node(1);

  function peer(): KafkaPeer {
    const opened = new KafkaPeer(node().kafkaAddress);
    peers.push(opened);
    return opened;
  }

  function overWebSocket(): RpcClient {
    return new RpcClient({
      dialer: new WsDialer(),
      clock: nodeClock,
      timers: nodeTimers,
      url: node().url,
      clientId: 'test',
    });
  }

  async function describeTopic(name: string) {
    const { topics } = await peer().call(Metadata, 12, metadataOf(name));
    const [topic] = topics;
    if (!topic) throw new Error('no answer');
    return topic;
  }

  async function newTopic(name: string, configs: Readonly<Record<string, string>> = {}): Promise<void> {
    // The tests' timestamps are from 1970, so retention would delete their records during a slow run.
    await cluster
      .client()
      .admin()
      .createTopic({ name, configs: { 'retention.ms': '-1', ...configs } });
  }

  /** Produces to partition 0 and returns its result. */
  async function produce(name: string, records: readonly Uint8Array[], version = 9) {
    const { responses } = await peer().call(Produce, version, produceOf(name, records));
    const [response] = responses[0]?.partitionResponses ?? [];
    return { ...response, error: errorName(response?.errorCode) };
  }

  async function fetch(name: string, offset: number, { version = 11, ...limits }: FetchLimits = {}) {
    const { responses } = await peer().call(Fetch, version, fetchOf(name, offset, limits));
    const [response] = responses[0]?.partitions ?? [];
    return {
      ...response,
      error: errorName(response?.errorCode),
      bytes: Buffer.concat(response?.records ?? []),
    };
  }

  return { bugs, node, peer, overWebSocket, describeTopic, newTopic, produce, fetch };
}

interface FetchLimits {
  readonly version?: number;
  readonly maxBytes?: number;
  readonly maxWaitMs?: number;
}

export const errorName = (code = -1) => errorDefinition(code).name;

export const hello = { clientSoftwareName: 'test', clientSoftwareVersion: '1', catalogueVersion: 0 };

export const metadataOf = (name: string) => ({
  topics: [{ topicId: ZERO_UUID, name }],
  allowAutoTopicCreation: false,
});

export function batch(
  values: readonly string[],
  timestamp = 1000,
  compression: CompressionId = COMPRESSION.none,
): Uint8Array {
  const builder = new RecordBatchBuilder({ sizeBytesMax: 1 << 20, compression });
  values.forEach((value, index) => {
    builder.tryAppend({ timestamp: timestamp + index, key: null, value: Buffer.from(value) });
  });
  return builder.build();
}

export function produceOf(name: string, records: readonly Uint8Array[], acks = -1) {
  return {
    transactionalId: null,
    acks,
    timeoutMs: 5000,
    topicData: [{ name, topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }],
  };
}

export function fetchOf(name: string, fetchOffset: number, limits: FetchLimits = {}) {
  const { maxBytes = 1 << 20, maxWaitMs = 500 } = limits;
  const entry = {
    partition: 0,
    currentLeaderEpoch: -1,
    fetchOffset,
    lastFetchedEpoch: -1,
    logStartOffset: -1,
    partitionMaxBytes: maxBytes,
  };
  return {
    replicaState: { replicaId: -1, replicaEpoch: -1 },
    maxWaitMs,
    minBytes: 1,
    maxBytes,
    isolationLevel: 1,
    sessionId: 0,
    sessionEpoch: -1,
    topics: [{ topic: name, topicId: ZERO_UUID, partitions: [entry] }],
    rackId: '',
  };
}

/** A request header without a body: API key, version, correlation id, client id. */
export function header(apiKey: number, apiVersion: number, clientId: string | null = 'x'): Buffer {
  const id = clientId === null ? Buffer.alloc(0) : Buffer.from(clientId);
  const bytes = Buffer.alloc(10 + id.length);
  bytes.writeInt16BE(apiKey, 0);
  bytes.writeInt16BE(apiVersion, 2);
  bytes.writeInt32BE(77, 4);
  bytes.writeInt16BE(clientId === null ? -1 : id.length, 8);
  id.copy(bytes, 10);
  return bytes;
}
