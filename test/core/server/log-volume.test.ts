/** A control character has one byte in a request and six in a log line, and an administrative change is logged twice. */
import { expect, onTestFinished, test } from 'vitest';
import type { AnyApi } from '../../../src/core/protocol/api.ts';
import { encodeKafkaRequest } from '../../../src/core/protocol/encoding/kafka-codec.ts';
import { AlterClientQuotas } from '../../../src/core/protocol/messages/alter-client-quotas.ts';
import { AlterUserScramCredentials } from '../../../src/core/protocol/messages/alter-user-scram-credentials.ts';
import { CreateAcls } from '../../../src/core/protocol/messages/create-acls.ts';
import { IncrementalAlterConfigs } from '../../../src/core/protocol/messages/incremental-alter-configs.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { recordingLogger } from '../transport/support/recording-logger.ts';
import { KafkaPeer } from './support/kafka-peer.ts';
import { security } from './support/owner.ts';

const OBJECTS = 200;
/** The fuzzer's bound, in addition to the size of the request. */
const BYTES_PER_OBJECT_MAX = 1500;
const CONTROLS = '\u0001'.repeat(250);
const KEY = new Uint8Array(16);

const REQUESTS: Record<string, (names: string[]) => [api: unknown, version: number, request: object]> = {
  users: (names) => [
    AlterUserScramCredentials,
    0,
    {
      deletions: [],
      upsertions: names.map((name) => ({
        name,
        mechanism: 1,
        iterations: 4096,
        salt: KEY,
        saltedPassword: KEY,
      })),
    },
  ],
  ACLs: (names) => [
    CreateAcls,
    3,
    {
      creations: names.map((resourceName) => ({
        resourceType: 3,
        resourceName,
        resourcePatternType: 3,
        principal: 'User:alice',
        host: '*',
        operation: 3,
        permissionType: 3,
      })),
    },
  ],
  quotas: (names) => [
    AlterClientQuotas,
    1,
    {
      validateOnly: false,
      entries: names.map((entityName) => ({
        entity: [{ entityType: 'user', entityName }],
        ops: [{ key: 'producer_byte_rate', value: 1000, remove: false }],
      })),
    },
  ],
  'group configs': (names) => [
    IncrementalAlterConfigs,
    1,
    {
      validateOnly: false,
      resources: names.map((resourceName) => ({
        resourceType: 32,
        resourceName,
        configs: [{ name: 'share.auto.offset.reset', configOperation: 0, value: 'earliest' }],
      })),
    },
  ],
};

test.each(Object.entries(REQUESTS))(
  'control characters do not multiply the log of new %s',
  async (_, requestOf) => {
    const { logger, lines } = recordingLogger();
    const cluster = await startCluster({
      logger,
      config: { security: { ...security, loginRequired: false, superUsers: ['User:ANONYMOUS'] } },
    });
    onTestFinished(() => cluster.stop());
    const peer = new KafkaPeer(cluster.kafkaBootstrap);
    onTestFinished(() => peer.close());
    for (const [prefix, clientId] of [
      [CONTROLS, 'plain'],
      ['plain', CONTROLS],
    ] as const) {
      const [api, version, request] = requestOf(Array.from({ length: OBJECTS }, (_, at) => prefix + at));
      const message = Buffer.concat(encodeKafkaRequest(api as AnyApi, version, 1, clientId, request));
      lines.length = 0;
      peer.raw(message);
      await peer.frame();
      expect(lines.filter(({ fields }) => 'audit' in fields)).toHaveLength(OBJECTS);
      expect
        .soft((JSON.stringify(lines).length - message.length) / OBJECTS)
        .toBeLessThan(BYTES_PER_OBJECT_MAX);
    }
  },
);
