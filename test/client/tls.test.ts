import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { makeCertificate } from '../../src/cli/cluster/certificates.ts';
import { OdradekLive } from '../../src/client/live/node.ts';
import { Odradek, type TlsOptions } from '../../src/client/node.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { recordingLogger } from '../core/transport/support/recording-logger.ts';

const hasOpenssl = spawnSync('openssl', ['version']).status === 0;

const warning = (text: string) =>
  expect.objectContaining({ level: 'warn', message: expect.stringContaining(text) });

describe.skipIf(!hasOpenssl)('the tls option (needs openssl)', () => {
  let dir = '';
  let cluster: TestCluster;
  let bootstrap = '';
  let own: { ca: Buffer; cert: Buffer; key: string };
  let other: { cert: Buffer; key: Buffer };

  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'odradek-client-tls-'));
    const { certFile, keyFile } = makeCertificate(dir);
    own = { ca: readFileSync(certFile), cert: readFileSync(certFile), key: readFileSync(keyFile, 'utf8') };
    const stranger = makeCertificate(dir, 'stranger');
    other = { cert: readFileSync(stranger.certFile), key: readFileSync(stranger.keyFile) };
    const tls = { certFile, keyFile, caFile: certFile, clientCertificates: 'requested' } as const;
    cluster = await startCluster({ nodes: 1, config: { security: { tls, loginRequired: true } } });
    bootstrap = cluster.node(1).url.replace('ws:', 'wss:');
  });

  afterAll(async () => {
    await cluster?.stop();
    rmSync(dir, { recursive: true, force: true });
  });

  function connect(tls: TlsOptions | (() => TlsOptions), { logger } = recordingLogger()) {
    const client = new Odradek({ bootstrap, tls, logger });
    onTestFinished(() => client.close());
    return client;
  }

  test('can be a function, which is called again after it has failed or returned the wrong certificates', async () => {
    const results = [{ ca: 'half a file' }, { ca: other.cert }];
    await connect(() => results.shift() ?? own).ping({ timeoutMs: 30_000 });
    expect(results).toEqual([]);
  });

  test('both clients verify the node with ca, and authenticate with cert and key', async () => {
    const log = recordingLogger();
    await connect(own, log).admin().createTopic({ name: 'orders' });
    expect(JSON.stringify(log.lines)).not.toContain('is unknown');
    const live = new OdradekLive({ bootstrap, tls: own });
    onTestFinished(() => live.close());
    expect(await live.send({ topic: 'orders', value: 'one' })).toMatchObject({ offset: 0 });
  });

  test('a client with only ca is unauthenticated', async () => {
    await expect(connect({ ca: own.ca }).admin().listTopics()).rejects.toThrow('requires authentication');
  });

  test('a node whose certificate is from another CA is not trusted', async () => {
    const admin = connect({ ...own, ca: other.cert }).admin({ timeoutMs: 300 });
    await expect.poll(() => admin.listTopics().catch(String)).toMatch(/self.signed certificate/);
  });

  test.each<[string, () => unknown]>([
    ['tls must be an object', () => 'ca.pem'],
    ['tls.ca must be the content of a PEM file', () => ({ ca: 'ca.pem' })],
    ['must be set together', () => ({ cert: own.cert })],
    ['not a certificate and its unencrypted key', () => ({ cert: own.cert, key: other.key })],
  ])('an invalid option is rejected: %s', (problem, tls) => {
    for (const Client of [Odradek, OdradekLive])
      expect(() => new Client({ bootstrap, tls: tls() as TlsOptions })).toThrow(
        expect.objectContaining({ code: 'INVALID_CONFIG', message: expect.stringContaining(problem) }),
      );
  });

  test.each([true, false, null])('tls: %s selects the default CAs', async (tls) => {
    const admin = connect(tls as never).admin({ timeoutMs: 300 });
    await expect.poll(() => admin.listTopics().catch(String)).toMatch(/self.signed certificate/);
  });

  test('an unknown key gives a warning, and does not turn off verification', async () => {
    const log = recordingLogger();
    const admin = connect({ rejectUnauthorized: false } as TlsOptions, log).admin({ timeoutMs: 300 });
    expect(log.lines).toContainEqual(warning('tls.rejectUnauthorized is unknown and does nothing'));
    await expect.poll(() => admin.listTopics().catch(String)).toMatch(/self.signed certificate/);
  });

  test.each([{}, true, { rejectUnauthorized: true }])('tls: %j with ws:// gives a warning', async (tls) => {
    const { logger, lines } = recordingLogger();
    await new Odradek({ bootstrap: cluster.node(1).url, tls: tls as TlsOptions, logger }).close();
    expect(lines).toContainEqual(warning('not encrypted'));
  });

  test('certificates with a plaintext address are rejected', () => {
    const plain = cluster.node(1).url;
    for (const addresses of [plain, [bootstrap, plain], `${bootstrap}, ${plain}`])
      expect(() => new Odradek({ bootstrap: addresses, tls: own })).toThrow('must begin with wss://');
  });
});
