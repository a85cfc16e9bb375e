/**
 * Kafka clients authenticate with tokens and re-authenticate about once a second on the same connection
 * (KIP-368).
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { LOG_MESSAGE } from '../../chaos/log-messages.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { FakeLogger } from '../core/cluster/coordinator/support/fakes.ts';
import { AUDIENCE, Issuer } from '../core/server/support/issuer.ts';
import { QUICK_JVM } from '../counterparts/java.ts';
import { pythonWith } from './client-packages.ts';
import { hasJava } from './kafka-jars.ts';
import { ToolsJvm } from './kafka-tools.ts';
import { run } from './support.ts';

/** The first run fetches the clients. */
const TIMEOUT_MS = 300_000;
const LIFETIME_MS = 1500;
const SECONDS = 5;
const TOPIC = 'orders';
const python = pythonWith('confluent-kafka', '2.16.2', 'confluent_kafka');

const logger = new FakeLogger();
let issuer: Issuer;
let cluster: TestCluster;

beforeAll(async () => {
  issuer = await Issuer.start();
  const oauthBearer = { jwksEndpointUrl: issuer.url, expectedAudience: [AUDIENCE] };
  const security = { loginRequired: true, connectionsMaxReauthMs: LIFETIME_MS, oauthBearer };
  cluster = await startCluster({ config: { security }, logger });
  await ours().admin().createTopic({ name: TOPIC });
}, 60_000);

afterAll(async () => {
  await cluster?.stop();
  issuer?.close();
});

const ours = () => cluster.client({ sasl: { token: () => issuer.tokenFor('alice') } });

async function written(): Promise<number> {
  const [end] = await ours()
    .admin()
    .listOffsets([{ topic: TOPIC, partition: 0 }], 'latest');
  return end?.offset ?? 0;
}

/** Returns the highest number of authentications on any one connection since the given log line. */
function maxAuthenticationsPerConnection(sinceLine: number): number {
  const remotes = logger.lines
    .slice(sinceLine)
    .filter(({ message }) => message === LOG_MESSAGE.authenticated)
    .map(({ fields }) => (fields as { remote: string }).remote);
  return Math.max(...remotes.map((remote) => remotes.filter((other) => other === remote).length));
}

test.skipIf(!python)(
  'librdkafka',
  async () => {
    const [before, line] = [await written(), logger.lines.length];
    const script = 'test/compat/members/confluent_kafka_tokens.py';
    const args = [script, cluster.node(1).kafkaAddress, issuer.url, TOPIC, `${SECONDS}`];
    const { stdout, stderr } = await run(python ?? '', args);
    expect(stdout.trim() || stderr).toBe('[]');
    expect(await written()).toBeGreaterThanOrEqual(before + 10 * SECONDS);
    expect(maxAuthenticationsPerConnection(line)).toBeGreaterThan(1);
  },
  TIMEOUT_MS,
);

test.skipIf(!hasJava)(
  "Apache Kafka's producer (needs java and maven)",
  async () => {
    const [before, line] = [await written(), logger.lines.length];
    const allowed = `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${issuer.url}`;
    const jvm = new ToolsJvm({ java: [...QUICK_JVM, allowed], secondsMax: 60 });
    const module = 'org.apache.kafka.common.security.oauthbearer';
    const dir = mkdtempSync(join(tmpdir(), 'odradek-tokens-'));
    const file = join(dir, 'java.properties');
    const lines = [
      ...[`bootstrap.servers=${cluster.node(1).kafkaAddress}`, 'security.protocol=SASL_PLAINTEXT'],
      ...['sasl.mechanism=OAUTHBEARER', `sasl.oauthbearer.token.endpoint.url=${issuer.url}`],
      `sasl.login.callback.handler.class=${module}.OAuthBearerLoginCallbackHandler`,
      `sasl.jaas.config=${module}.OAuthBearerLoginModule required clientId="alice" clientSecret="secret";`,
    ];
    writeFileSync(file, lines.join('\n'));
    const load = ['--topic', TOPIC, '--record-size', '10', '--throughput', '10', '--command-config', file];
    try {
      const tool = 'org.apache.kafka.tools.ProducerPerformance';
      // The tool makes up for a slow start with a burst, which can end before the session expires. Warm it up first.
      await jvm.run(tool, ...load, '--num-records', '1');
      const told = await jvm.run(tool, ...load, '--num-records', `${10 * SECONDS}`);
      expect(told).toContain(`${10 * SECONDS} records sent`);
    } finally {
      jvm.close();
      rmSync(dir, { recursive: true, force: true });
    }
    expect(await written()).toBeGreaterThanOrEqual(before + 1 + 10 * SECONDS);
    expect(maxAuthenticationsPerConnection(line)).toBeGreaterThan(1);
  },
  TIMEOUT_MS,
);
