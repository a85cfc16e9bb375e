/** A broker whose layers below are fakes, for the tests of its handlers. */

import { expect } from 'vitest';
import { GroupCoordinator } from '../../../../../src/core/cluster/coordinator/coordinator.ts';
import { TransactionCoordinator } from '../../../../../src/core/cluster/coordinator/transactions/coordinator.ts';
import type { MetadataImage } from '../../../../../src/core/cluster/metadata/image.ts';
import { OFFSETS_TOPIC_ID } from '../../../../../src/core/cluster/metadata/offsets-topic.ts';
import type { MetadataRecord } from '../../../../../src/core/cluster/metadata/records.ts';
import { LogLevels } from '../../../../../src/core/platform/logging/log-levels.ts';
import type { DiskSpace } from '../../../../../src/core/platform/ports.ts';
import { Slabs } from '../../../../../src/core/platform/slabs.ts';
import type { Api } from '../../../../../src/core/protocol/api.ts';
import {
  decodeRequestBody,
  decodeRequestHeader,
  encodeRequest,
} from '../../../../../src/core/protocol/encoding/codec.ts';
import { ERROR_CODE, KafkaError } from '../../../../../src/core/protocol/errors/errors.ts';
import type { DescribeQuorumResponse } from '../../../../../src/core/protocol/messages/describe-quorum.ts';
import type { FetchRequest, FetchResponse } from '../../../../../src/core/protocol/messages/fetch.ts';
import type { ProduceResponse } from '../../../../../src/core/protocol/messages/produce.ts';
import { EndUserLimiter } from '../../../../../src/core/security/end-user-limiter.ts';
import { ANONYMOUS } from '../../../../../src/core/security/principal.ts';
import { AccessControl } from '../../../../../src/core/server/apis/auth/access-control.ts';
import { Authenticator } from '../../../../../src/core/server/apis/auth/authenticator.ts';
import { BatchCompressor } from '../../../../../src/core/server/apis/compression/batch-compressor.ts';
import { BROKER_DEFAULTS, type BrokerContext } from '../../../../../src/core/server/apis/context.ts';
import { FetchSessionCache } from '../../../../../src/core/server/apis/fetch-sessions/cache.ts';
import { KeyedWrites } from '../../../../../src/core/server/apis/keyed-writes.ts';
import { Audit } from '../../../../../src/core/server/apis/logging/audit.ts';
import { Rejections } from '../../../../../src/core/server/apis/logging/rejections.ts';
import { OffsetsLog } from '../../../../../src/core/server/apis/offsets-topic/log.ts';
import type { RequestContext } from '../../../../../src/core/server/apis/request-context.ts';
import { brokerRoutes } from '../../../../../src/core/server/apis/routes.ts';
import { SwitchArrivals } from '../../../../../src/core/server/apis/switch-arrivals.ts';
import { DecompressionLimiter } from '../../../../../src/core/server/apis/validation/decompression-limiter.ts';
import { EMPTY_IMAGE } from '../../../../../src/node/metadata.ts';
import { ShareCoordinator } from '../../../../../src/queues/coordinator/coordinator.ts';
import { DeadLetterIndexes } from '../../../../../src/queues/share/dead-letter-index.ts';
import { ShareService } from '../../../../../src/queues/share/service.ts';
import { SchemaValidator } from '../../../../../src/schemas/validation/schema-validator.ts';
import { SERVED_APIS } from '../../../../support/served-apis.ts';
import {
  FakeLog,
  FakeLogger,
  FakeTime,
  fakeRandom,
  topicRecords,
} from '../../../cluster/coordinator/support/fakes.ts';

/** A producer id with an open transaction in every partition. */
export const KNOWN_PRODUCER = 7;
export const TOPIC = 'AQEBAQEBAQEBAQEBAQEBAQ';
export const OTHER = 'AgICAgICAgICAgICAgICAg';
export const NOBODY = 'AwMDAwMDAwMDAwMDAwMDAw';
export const CLUSTER = 'BAQEBAQEBAQEBAQEBAQEBA';
const NODE = 1;

export const QUORUM: DescribeQuorumResponse = {
  errorCode: 0,
  leaderId: NODE,
  leaderEpoch: 7,
  highWatermark: 40,
  currentVoters: [],
  observers: [],
  catalogueLevel: 3,
  catalogueHeldBackBy: [],
};

type Call = (api: { readonly name: string }, request: unknown, timeoutMs?: number) => Promise<unknown>;

/** The fake environment of the handlers, which tests modify. */
interface World {
  image: MetadataImage;
  time: FakeTime;
  logger: FakeLogger;
  controllerId: number | undefined;
  autoCreateTopics: boolean;
  /** If undefined, querying the disk space fails. */
  space: DiskSpace | undefined;
  calls: { readonly how: 'handle' | 'send'; readonly api: string; readonly timeoutMs?: number }[];
  onController: Call;
  replicas: {
    produced: Partial<ProduceResponse['responses'][number]['partitionResponses'][number]>;
    fetched: number;
  };
  context: BrokerContext;
}

export const world = {} as World;

export function broker(brokerId: number, fenced: boolean): MetadataRecord[] {
  const ids = {
    brokerId,
    incarnationId: TOPIC,
    directoryId: TOPIC,
    rack: `rack-${brokerId}`,
    cleanShutdown: true,
  };
  const listeners = [{ name: 'ws', host: `host-${brokerId}`, port: 7000 + brokerId }];
  const brokerEpoch = 100 + brokerId;
  return [
    { type: 'RegisterBroker', ...ids, listeners, brokerEpoch },
    { type: 'BrokerChange', brokerId, brokerEpoch, fenced, inControlledShutdown: false },
  ];
}

/** The access control of a node without a `security` block. */
export const OPEN_ACCESS = {
  acls: false,
  superUsers: [],
  allowEveryoneIfNoAclFound: false,
  loginRequired: false,
  hasNodeCredentials: false,
  acceptUnprovenNodes: false,
};

/** Resets to two live brokers, a fenced one, two topics and a local controller that accepts every request. */
export function resetWorld(): void {
  world.image = EMPTY_IMAGE.apply(
    [
      ...broker(1, false),
      ...broker(2, false),
      ...broker(3, true),
      ...topicRecords('t', TOPIC, 2, { replicas: [1, 2, 3], isr: [1, 2], elr: [3], leaderEpoch: 4 }),
      ...topicRecords('led-elsewhere', OTHER, 1, { replicas: [2], leader: 2, leaderEpoch: 6 }),
    ],
    1,
  );
  world.time = new FakeTime();
  world.logger = new FakeLogger();
  world.controllerId = NODE;
  world.autoCreateTopics = false;
  world.space = { totalBytes: 9000, usableBytes: 800 };
  world.calls = [];
  world.onController = async () => ({});
  world.replicas = { produced: {}, fetched: 0 };
  const ask =
    (how: 'handle' | 'send') => (api: { readonly name: string }, request: unknown, timeoutMs?: number) => {
      world.calls.push({ how, api: api.name, ...(timeoutMs === undefined ? {} : { timeoutMs }) });
      return world.onController(api, request, timeoutMs);
    };
  const { time, logger } = world;
  const timers = time;
  const groups = new GroupCoordinator({
    log: new FakeLog(),
    clock: time,
    timers,
    random: fakeRandom,
    logger,
  });
  const decompression = new DecompressionLimiter({ bytesMax: 2 ** 20, clock: time });
  world.context = {
    flows: {
      isStrict: false,
      logger: world.logger,
      send: () => Promise.reject(new Error('the fake broker has no peers')),
    },
    nodeId: NODE,
    clocks: { onRead: () => ({ wallMs: 0, agreedMs: -1 }) },
    prober: { onProbe: () => false },
    get config() {
      const shown = [
        { name: 'node.id', value: '1', type: 'int', isDefault: false, documentation: null } as const,
      ];
      return { ...BROKER_DEFAULTS, autoCreateTopics: world.autoCreateTopics, logDir: '/data/log', shown };
    },
    clock: time,
    timers,
    logger,
    rejections: new Rejections({ clock: time, logger }),
    audit: new Audit({ clock: time, timers: time, logger }),
    access: new AccessControl(OPEN_ACCESS, () => world.image, logger),
    endUsers: new EndUserLimiter({ clock: time, logger }),
    authenticator: new Authenticator({
      clusterSecrets: [],
      connectionsMaxReauthMs: 0,
      random: fakeRandom,
      clock: time,
      timers,
      logger,
      image: () => world.image,
    }),
    trashBytes: () => 0,
    disk: { space: async () => world.space ?? Promise.reject(new Error('no answer')) },
    decompression,
    schemaValidator: new SchemaValidator({ timers: time, decompression }),
    compressor: new BatchCompressor({ clock: time, logger, featureLevel: () => world.image.featureLevel }),
    logLevels: new LogLevels(logger, 'INFO'),
    slabs: new Slabs(),
    shares: new ShareService({
      clock: time,
      timers,
      logger,
      random: fakeRandom,
      crash: (error) => {
        throw error;
      },
      image: () => world.image,
      replicas: { partition: () => undefined, partitions: () => [] },
      limits: {
        shareSessionsMax: 10,
        shareCacheBytesMax: 2 ** 23,
        shareKeyIndexBytesMax: 2 ** 20,
        shareLimitedKeysMax: 1000,
        shareRangesMax: 100,
        shareWindowRecordsMax: 100,
      },
      mover: { wake: () => {} },
      hasLease: () => true,
      writeState: () => Promise.reject(new Error('the fake broker has no share partitions')),
    }),
    jobs: {
      hasOtherJobs: () => false,
      untilWritesSettled: () => Promise.resolve(),
      update: () => Promise.reject(new Error('the fake broker tracks no jobs')),
      read: () => Promise.reject(new Error('the fake broker tracks no jobs')),
      settled: () => Promise.reject(new Error('the fake broker tracks no jobs')),
      isolated: (_, run) => run(),
      claims: () => Promise.reject(new Error('the fake broker tracks no jobs')),
    },
    scheduler: {
      produce: () => Promise.reject(new Error('the fake broker has no delay topics')),
      list: () => Promise.reject(new Error('the fake broker has no delay topics')),
      stats: () => undefined,
      promote: async () => false,
    },
    onAuthenticated: () => {},
    shareCoordinator: new ShareCoordinator({ groups, clock: time, logger }),
    subscribers: {
      subscribe: () =>
        Promise.reject(new KafkaError('BROKER_NOT_AVAILABLE', 'the fake broker has no subscriptions')),
      open: () =>
        Promise.reject(new KafkaError('BROKER_NOT_AVAILABLE', 'the fake broker has no subscriptions')),
      find: () => undefined,
    },
    keyLookups: {
      serve: () => Promise.reject(new KafkaError('BROKER_NOT_AVAILABLE', 'the fake broker has no logs')),
    },
    deadLetters: new DeadLetterIndexes(timers),
    announcements: { watch: () => {} },
    arrivals: new SwitchArrivals({ monotonicMs: () => 0, wallMs: () => 0 }),
    keyedWrites: new KeyedWrites({ monotonicMs: () => 0 }, timers),
    crash: (error) => {
      throw error;
    },
    fetchSessions: new FetchSessionCache(fakeRandom),
    virtualTopics: new Map([[OFFSETS_TOPIC_ID, new OffsetsLog(() => world.image, time)]]),
    catchUp: { confirm: async () => {} },
    coordinator: groups,
    transactions: new TransactionCoordinator({
      log: new FakeLog(),
      groups,
      clock: time,
      timers,
      logger,
      writeMarkers: async () => ({ markers: [] }),
    }),
    controller: {
      controllerId: () => world.controllerId,
      isRecentCoordinator: (id) => id === world.controllerId,
      handle: ask('handle') as BrokerContext['controller']['handle'],
      send: ask('send') as BrokerContext['controller']['send'],
    },
    replicas: {
      partition: () => undefined,
      produce: (_topicId, index) => ({
        index,
        errorCode: 0,
        baseOffset: 42,
        logAppendTimeMs: -1,
        logStartOffset: 0,
        errorMessage: null,
        currentLeader: { leaderId: -1, leaderEpoch: -1 },
        ...world.replicas.produced,
      }),
      fetch: async (request) => fetchResponse(request, world.replicas.fetched),
      listOffset: async (_topicId, partitionIndex, timestamp, currentLeaderEpoch = -1) => ({
        partitionIndex,
        errorCode: 0,
        timestamp,
        offset: 9,
        leaderEpoch: currentLeaderEpoch,
      }),
      deleteRecords: async (_topicId, partitionIndex, offset) => ({
        partitionIndex,
        lowWatermark: offset,
        errorCode: 0,
      }),
      offsetForLeaderEpoch: (_topicId, partition, leaderEpoch) => ({
        errorCode: 0,
        partition,
        leaderEpoch,
        endOffset: 12,
      }),
      writeMarker: (_topicId, index, { producerEpoch }) => ({
        index,
        errorCode: producerEpoch < 5 ? ERROR_CODE.INVALID_PRODUCER_EPOCH : 0,
        baseOffset: -1,
        logAppendTimeMs: -1,
        logStartOffset: 0,
        errorMessage: null,
        currentLeader: { leaderId: -1, leaderEpoch: -1 },
      }),
      unverified: (_topicId, _partition, producerId) =>
        producerId === KNOWN_PRODUCER ? undefined : { entry: undefined },
      countRecords: async (_topicId, _partition, fromOffset) => ({ fromOffset, count: 0, isExact: true }),
      restore: () => {
        throw new Error('the fake broker has no staged topics');
      },
      describeProducers: (topicId) => {
        if (topicId !== TOPIC) return 'NOT_LEADER_OR_FOLLOWER';
        const batches = [{ firstSequence: 4, lastSequence: 6, baseOffset: 40, lastOffset: 42 }];
        const ids = { producerId: 7, epoch: 5, lastAppendMs: 1000, coordinatorEpoch: 3, txnStartOffset: 40 };
        return [{ ...ids, batches }];
      },
      *describeLogs() {
        const log = {
          sizeBytes: 4096,
          logStartOffset: 3,
          logEndOffset: 20,
          highWatermark: 25,
          hasRoom: true,
        };
        yield { ...log, topicId: TOPIC, topicName: 't', partition: 0 };
        yield { ...log, topicId: TOPIC, topicName: 't', partition: 1, highWatermark: 10 };
        yield { ...log, topicId: OTHER, topicName: 'led-elsewhere', partition: 0 };
      },
    },
    image: () => world.image,
    clusterId: () => CLUSTER,
    brokerEpoch: () => 101,
    isFenced: () => false,
    describeQuorum: () => QUORUM,
  };
}

function fetchResponse(request: FetchRequest, errorCode: number): FetchResponse {
  const responses = request.topics.map(({ topicId, partitions }) => ({
    topicId,
    partitions: partitions.map(({ partition }) => ({
      partitionIndex: partition,
      errorCode,
      highWatermark: -1,
      lastStableOffset: -1,
      logStartOffset: -1,
      divergingEpoch: { epoch: -1, endOffset: -1 },
      currentLeader: { leaderId: -1, leaderEpoch: -1 },
      preferredReadReplica: -1,
      records: [],
    })),
  }));
  return { throttleTimeMs: 0, errorCode: 0, responses };
}

/** Builds a batch header in which only the magic byte is set. */
export function batchOfMagic(magic: number): Uint8Array {
  const batch = new Uint8Array(61);
  batch[16] = magic;
  return batch;
}

export const CLIENT: RequestContext = {
  clientId: 'test',
  apiVersion: 0,
  reserveResponse: (bytesMax) => bytesMax,
  caller: {
    connectionId: 1,
    remote: '127.0.0.1:5',
    listener: 'ws',
    encoding: 'websocket',
    isEncrypted: false,
    principal: ANONYMOUS,
    identify: () => {},
    handOver: () => {},
    closed: false,
    onClose: () => {},
    close: () => {},
  },
};
export const PEER: RequestContext = { ...CLIENT, clientId: 'node-2' };

/** Sends a request through the broker's routes, as the server does. */
export async function ask<Request, Response>(
  api: Api<Request, Response>,
  request: Request,
  from = CLIENT,
): Promise<Response> {
  const found = brokerRoutes(world.context, SERVED_APIS).find((route) => route.api.key === api.key);
  const asRead = decodeRequestBody(
    api,
    decodeRequestHeader(encodeRequest(api, 0, 1, from.clientId, request)),
  );
  return (await found?.handler(asRead, from)) as Response;
}

export const failure = (code: string) => expect.objectContaining({ code });
