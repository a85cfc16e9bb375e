import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { owner, security } from '../core/server/support/owner.ts';
import { hasJava } from './kafka-jars.ts';
import { KafkaTools } from './kafka-tools.ts';
import { hasKcat, run } from './support.ts';

/** The first run fetches the jars. */
const TIMEOUT_MS = 300_000;

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, config: { security } });
  const admin = cluster.client(owner).admin();
  await admin.setPassword('admin', 'admin-secret');
  await admin.createTopic({ name: 'orders' });
});

afterAll(() => cluster?.stop());

const kcat = (args: readonly string[], mechanism: string, password: string, input = '') =>
  run(
    'kcat',
    [
      ...['-b', cluster.node(1).kafkaAddress, '-X', 'security.protocol=SASL_PLAINTEXT'],
      ...['-X', `sasl.mechanisms=${mechanism}`, '-X', 'sasl.username=admin'],
      ...['-X', `sasl.password=${password}`, ...args],
    ],
    input,
  );

test.skipIf(!hasKcat)('kcat authenticates with SCRAM and PLAIN (needs kcat)', async () => {
  const written = await kcat(['-P', '-t', 'orders'], 'SCRAM-SHA-256', 'admin-secret', 'one\n');
  expect(written).toMatchObject({ status: 0, stderr: '' });
  const read = await kcat(['-C', '-t', 'orders', '-e', '-q'], 'PLAIN', 'admin-secret');
  expect(read).toMatchObject({ status: 0, stdout: 'one\n' });
  const refused = await kcat(['-L', '-m', '2'], 'SCRAM-SHA-256', 'wrong');
  expect(refused.stderr).toMatch(/invalid username or password/);
});

test.skipIf(!hasJava)(
  "Apache Kafka's kafka-configs adds users, and Java clients authenticate as them (needs java and maven)",
  async () => {
    const dir = mkdtempSync(join(tmpdir(), 'odradek-logins-'));
    const tools = new KafkaTools(cluster.node(1).kafkaAddress);
    const as = (user: string, password: string, mechanism: string) => {
      const file = join(dir, user);
      const login = `org.apache.kafka.common.security.scram.ScramLoginModule required username="${user}" password="${password}";`;
      const lines = ['security.protocol=SASL_PLAINTEXT', `sasl.mechanism=${mechanism}`];
      writeFileSync(file, [...lines, `sasl.jaas.config=${login}`, ''].join('\n'));
      return ['--command-config', file];
    };
    const admin = as('admin', 'admin-secret', 'SCRAM-SHA-256');
    const configs = (...args: string[]) =>
      tools.run('org.apache.kafka.tools.ConfigCommand', ...admin, '--entity-type', 'users', ...args);
    const topics = (...args: string[]) => tools.run('org.apache.kafka.tools.TopicCommand', ...args);
    try {
      const bob = ['--entity-name', 'bob'];
      await configs('--alter', ...bob, '--add-config', 'SCRAM-SHA-512=[iterations=4096,password=bob-secret]');
      const users = () => cluster.client(owner).admin().listUsers();
      expect(await users()).toContainEqual({ user: 'bob', mechanisms: ['SCRAM-SHA-512'] });
      expect(await topics('--list', ...admin)).toContain('orders');
      // Bob authenticates, but is not authorized to see any topic.
      expect(await topics('--list', ...as('bob', 'bob-secret', 'SCRAM-SHA-512'))).not.toContain('orders');
      await configs('--alter', ...bob, '--delete-config', 'SCRAM-SHA-512');
      expect(await users()).toMatchObject([{ user: 'admin' }]);
    } finally {
      tools.close();
      rmSync(dir, { recursive: true, force: true });
    }
  },
  TIMEOUT_MS,
);
