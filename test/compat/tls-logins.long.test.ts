/** Kafka clients authenticate over TLS with every SASL mechanism that both sides support. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Certificate, makeCertificate } from '../../src/cli/cluster/certificates.ts';
import { nodeDigests } from '../../src/core/platform/crypto/digests.ts';
import { nodeClock } from '../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../src/core/platform/time/timers.ts';
import { SCRAM_MECHANISMS, scramCredential } from '../../src/core/protocol/access/scram.ts';
import { AlterUserScramCredentials } from '../../src/core/protocol/messages/alter-user-scram-credentials.ts';
import { RpcClient } from '../../src/core/transport/rpc/rpc-client.ts';
import { WsDialer } from '../../src/core/transport/websocket/ws-dialer.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { AUDIENCE, Issuer } from '../core/server/support/issuer.ts';
import { QUICK_JVM } from '../counterparts/java.ts';
import { pythonWith } from './client-packages.ts';
import { hasJava } from './kafka-jars.ts';
import { KafkaTools, ToolsJvm } from './kafka-tools.ts';
import { hasKcat, run } from './support.ts';

/** The first run fetches the clients. */
const TIMEOUT_MS = 300_000;
const PASSWORD = 'secret';
const BY_PASSWORD = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'];
const python = pythonWith('confluent-kafka', '2.16.2', 'confluent_kafka');

let dir: string;
let certificate: Certificate;
let issuer: Issuer;
let cluster: TestCluster;

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'odradek-tls-logins-'));
  certificate = makeCertificate(dir);
  issuer = await Issuer.start();
  const oauthBearer = { jwksEndpointUrl: issuer.url, expectedAudience: [AUDIENCE] };
  // Accept plaintext too, so that the test's setup clients need no certificates.
  const tls = { ...certificate, caFile: certificate.certFile, mode: 'preferred' } as const;
  const config = { security: { tls, oauthBearer } };
  cluster = await startCluster({ nodes: 1, topics: ['orders'], config });
  await addUser('alice');
}, 60_000);

afterAll(async () => {
  await cluster?.stop();
  issuer?.close();
  rmSync(dir, { recursive: true, force: true });
});

/** Adds a user for both mechanisms of SCRAM. */
async function addUser(name: string): Promise<void> {
  const salt = Buffer.from('a salt for tests');
  const upsertions = Object.values(SCRAM_MECHANISMS).map(({ number: mechanism, hash }) => {
    const { saltedPassword } = scramCredential(nodeDigests, hash, PASSWORD, salt, 4096);
    return { name, mechanism, iterations: 4096, salt, saltedPassword };
  });
  const ports = { dialer: new WsDialer(), clock: nodeClock, timers: nodeTimers };
  const client = new RpcClient({ ...ports, url: cluster.node(1).url, clientId: 'test' });
  const { results } = await client.call(AlterUserScramCredentials, { deletions: [], upsertions });
  expect(results).toMatchObject([{ errorCode: 0 }]);
  client.close();
}

test.skipIf(!hasKcat).each(BY_PASSWORD)('kcat authenticates with %s (needs kcat)', async (mechanism) => {
  const kcat = (password: string, args: readonly string[], input = '') => {
    const settings = {
      'security.protocol': 'SASL_SSL',
      'ssl.ca.location': certificate.certFile,
      'sasl.mechanisms': mechanism,
      'sasl.username': 'alice',
      'sasl.password': password,
    };
    const options = Object.entries(settings).flatMap(([name, value]) => ['-X', `${name}=${value}`]);
    return run('kcat', ['-b', cluster.node(1).kafkaAddress, ...options, ...args], input);
  };
  expect(await kcat(PASSWORD, ['-P', '-t', 'orders'], mechanism)).toMatchObject({ status: 0, stderr: '' });
  const read = await kcat(PASSWORD, ['-C', '-t', 'orders', '-e', '-q']);
  expect(read.stdout).toContain(mechanism);
  expect((await kcat('wrong', ['-L', '-m', '2'])).stderr).toMatch(/invalid username or password/);
});

test.skipIf(!python)(
  'Python authenticates with each password mechanism and with a token (needs python3)',
  async () => {
    const script = 'test/compat/members/confluent_kafka_logins.py';
    const [address, token] = [cluster.node(1).kafkaAddress, await issuer.tokenFor('alice')];
    const { stdout, stderr } = await run(python ?? '', [script, address, certificate.certFile, token]);
    expect(JSON.parse(stdout || JSON.stringify(stderr))).toEqual([...BY_PASSWORD, 'OAUTHBEARER']);
  },
  TIMEOUT_MS,
);

test.skipIf(!hasJava)(
  'Java authenticates with each password mechanism and with a token (needs java and maven)',
  async () => {
    const token = join(dir, 'token');
    writeFileSync(token, await issuer.tokenFor('alice'));
    const tokenUrl = pathToFileURL(token).href;
    const allowed = 'org.apache.kafka.sasl.oauthbearer.allowed';
    const java = [...QUICK_JVM, `-D${allowed}.urls=${tokenUrl}`, `-D${allowed}.files=${token}`];
    const tools = new KafkaTools(cluster.node(1).kafkaAddress, new ToolsJvm({ java }));
    const security = 'org.apache.kafka.common.security';
    const user = `required username="alice" password="${PASSWORD}";`;
    const logins: Readonly<Record<string, readonly string[]>> = {
      PLAIN: [`sasl.jaas.config=${security}.plain.PlainLoginModule ${user}`],
      'SCRAM-SHA-256': [`sasl.jaas.config=${security}.scram.ScramLoginModule ${user}`],
      'SCRAM-SHA-512': [`sasl.jaas.config=${security}.scram.ScramLoginModule ${user}`],
      OAUTHBEARER: [
        `sasl.jaas.config=${security}.oauthbearer.OAuthBearerLoginModule required;`,
        `sasl.login.callback.handler.class=${security}.oauthbearer.OAuthBearerLoginCallbackHandler`,
        `sasl.oauthbearer.token.endpoint.url=${tokenUrl}`,
      ],
    };
    try {
      for (const [mechanism, login] of Object.entries(logins)) {
        const file = join(dir, mechanism);
        const tls = ['ssl.truststore.type=PEM', `ssl.truststore.location=${certificate.certFile}`];
        const lines = ['security.protocol=SASL_SSL', `sasl.mechanism=${mechanism}`, ...tls, ...login];
        writeFileSync(file, `${lines.join('\n')}\n`);
        const listed = tools.run('org.apache.kafka.tools.TopicCommand', '--list', '--command-config', file);
        expect(await listed, mechanism).toContain('orders');
      }
    } finally {
      tools.close();
    }
  },
  TIMEOUT_MS,
);
