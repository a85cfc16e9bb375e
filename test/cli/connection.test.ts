/** The advice of the CLI for typical mistakes with TLS and passwords. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:tls';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { connectionProblem, withConnection } from '../../src/cli/connection.ts';
import { Odradek, type OdradekOptions } from '../../src/client/node.ts';
import { KafkaError } from '../../src/core/protocol/errors/errors.ts';
import { startCluster } from '../../src/testing/index.ts';
import { hasOpenssl, testCertificate } from '../core/transport/support/certificates.ts';
import { recordingLogger } from '../core/transport/support/recording-logger.ts';

/** Returns functions that return the errors of an admin request and of a send. */
function failuresOf(options: OdradekOptions) {
  const client = new Odradek({ ...options, logger: recordingLogger().logger });
  onTestFinished(() => client.close({ timeoutMs: 0 }));
  const [admin, producer] = [client.admin({ timeoutMs: 100 }), client.producer({ maxBlockMs: 100 })];
  return {
    request: () => admin.describeCluster().catch((error: unknown) => error),
    send: () => producer.send({ topic: 'orders', value: 'tea' }).catch((error: unknown) => error),
  };
}

describe.skipIf(!hasOpenssl)('a certificate that the client rejects (needs openssl)', () => {
  test.each([
    ['NODE_EXTRA_CA_CERTS', ['-days', '1'], false],
    ['host name', ['-days', '1', '-clrext'], true],
    ['Renew', ['-days', '0'], true],
  ])('gives advice with "%s"', async (remedy, options, isTrusted) => {
    const { key, reissued } = testCertificate();
    const cert = reissued(...options);
    const server = createServer({ cert, key }, (socket) => socket.on('error', () => {}).resume());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close());
    const bootstrap = `wss://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const { request, send } = failuresOf({ bootstrap, tls: isTrusted ? { ca: cert } : {} });

    await expect.poll(send).toMatchObject({ code: 'TIMED_OUT', retriable: true });
    for (const failure of [send, request]) {
      const problem = async () => connectionProblem(await failure(), bootstrap);
      await expect
        .poll(problem)
        .toMatch(new RegExp(`^the TLS handshake with ${bootstrap} failed .*${remedy}`));
    }
  });
});

test('missing and wrong credentials give advice about credentials', async () => {
  const security = { loginRequired: true, clusterSecret: 'known to the nodes alone' };
  await using cluster = await startCluster({ nodes: 1, config: { security } });
  const bootstrap = cluster.node(1).url;
  onTestFinished(() => void vi.unstubAllEnvs());
  for (const [user, password, secret, problem] of [
    ['', '', '', /requires authentication.*; set ODRADEK_USER and ODRADEK_PASSWORD$/],
    ['shop', '', '', /invalid username or password.*; set ODRADEK_PASSWORD$/],
    ['shop', 'a guess', '', /invalid username or password.*; check ODRADEK_USER and ODRADEK_PASSWORD$/],
    ['', '', 'a guess', /; check ODRADEK_SECURITY_CLUSTER_SECRET/],
  ] as const) {
    vi.stubEnv('ODRADEK_USER', user);
    vi.stubEnv('ODRADEK_PASSWORD', password);
    vi.stubEnv('ODRADEK_SECURITY_CLUSTER_SECRET', secret);
    await expect(withConnection(bootstrap, ({ admin }) => admin.listTopics())).rejects.toThrow(problem);
  }
});

test('a denial gets no advice about credentials if the listener accepts anonymous clients', async () => {
  await using cluster = await startCluster({ nodes: 1 });
  // A mirror's source can fail like this while the command is connected to the target.
  const denial = new KafkaError('TOPIC_AUTHORIZATION_FAILED', 'this listener requires authentication');
  await expect(withConnection(cluster.node(1).url, () => Promise.reject(denial))).rejects.toBe(denial);
});
