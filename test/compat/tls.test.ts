import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { makeCertificate } from '../../src/cli/cluster/certificates.ts';
import { startCluster } from '../../src/testing/index.ts';
import { hasKcat, run } from './support.ts';

const hasOpenssl = spawnSync('openssl', ['version']).status === 0;

test.skipIf(!hasKcat || !hasOpenssl)(
  'kcat connects over TLS with SASL or mTLS (needs kcat and openssl)',
  async () => {
    const dir = mkdtempSync(join(tmpdir(), 'odradek-tls-'));
    const { certFile, keyFile } = makeCertificate(dir);
    // Accept plaintext too, so that the test's setup client needs no certificate.
    const tls = {
      certFile,
      keyFile,
      caFile: certFile,
      mode: 'preferred',
      clientCertificates: 'requested',
    } as const;
    const cluster = await startCluster({ nodes: 1, topics: ['orders'], config: { security: { tls } } });
    const kcat = (
      protocol: string,
      settings: Readonly<Record<string, string>>,
      args: string[],
      input = '',
    ) => {
      const all = { 'security.protocol': protocol, 'ssl.ca.location': certFile, ...settings };
      const options = Object.entries(all).flatMap(([name, value]) => ['-X', `${name}=${value}`]);
      return run('kcat', ['-b', cluster.node(1).kafkaAddress, ...options, ...args], input);
    };
    try {
      await cluster.client().admin().setPassword('alice', 'secret');
      const own = { 'ssl.certificate.location': certFile, 'ssl.key.location': keyFile };
      const written = await kcat('SSL', own, ['-P', '-t', 'orders'], 'one\n');
      expect(written).toMatchObject({ status: 0, stderr: '' });
      const login = { 'sasl.mechanisms': 'PLAIN', 'sasl.username': 'alice', 'sasl.password': 'secret' };
      const read = await kcat('SASL_SSL', login, ['-C', '-t', 'orders', '-e', '-q']);
      expect(read).toMatchObject({ status: 0, stdout: 'one\n' });
    } finally {
      await cluster.stop();
      rmSync(dir, { recursive: true, force: true });
    }
  },
);
