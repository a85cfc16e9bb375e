/** SASL/PLAIN without TLS from another machine, whose address a proxy on loopback names in the PROXY protocol. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../../src/testing/index.ts';
import { owner, security } from '../../core/server/support/owner.ts';
import { recordingLogger } from '../../core/transport/support/recording-logger.ts';
import { hasKcat, run } from '../support.ts';
import { IS_KAFKA } from './brokers.ts';

async function startProxy(targetPort: () => number): Promise<number> {
  const proxy = createServer((client) => {
    const node = connect(targetPort(), '127.0.0.1');
    node.write('PROXY TCP4 192.0.2.66 192.0.2.1 4711 9092\r\n');
    client.on('error', () => node.destroy()).pipe(node);
    node.on('error', () => client.destroy()).pipe(client);
  });
  onTestFinished(() => void proxy.close());
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  return (proxy.address() as AddressInfo).port;
}

test.skipIf(!hasKcat || IS_KAFKA)(
  'kcat can use PLAIN without TLS only on the listener that allows it',
  async () => {
    const { logger, lines } = recordingLogger();
    const config = { security: { ...security, trustedProxies: ['127.0.0.1'] } };
    const cluster = await startCluster({ nodes: 1, logger, config });
    onTestFinished(() => cluster.stop());
    await cluster.client(owner).admin().setPassword('admin', 'admin-secret');
    const node = cluster.node(1);
    const portOf = (listener: string) => () =>
      node.image?.brokers.get(1)?.listeners.find(({ name }) => name === listener)?.port ?? 0;
    const keys = { encoding: 'kafka', port: 0, proxyProtocol: true } as const;
    node.config = {
      ...node.config,
      listeners: { mesh: { ...keys, allowPlaintextCredentials: true }, external: keys },
    };
    await node.restart();
    await node.untilReady();
    const kcat = async (listener: string) => {
      const settings = [
        'security.protocol=SASL_PLAINTEXT',
        'sasl.mechanisms=PLAIN',
        'sasl.username=admin',
        'sasl.password=admin-secret',
      ];
      const address = `127.0.0.1:${await startProxy(portOf(listener))}`;
      return run('kcat', ['-b', address, '-L', '-m', '3', ...settings.flatMap((each) => ['-X', each])]);
    };
    expect(await kcat('mesh')).toMatchObject({ status: 0, stdout: expect.stringContaining('1 brokers') });
    expect(await kcat('external')).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('Unsupported SASL mechanism'),
    });
    expect(
      lines.find(({ message }) => message.startsWith('Authentication requires TLS'))?.fields,
    ).toMatchObject({
      remote: '192.0.2.66:4711',
      plaintextConfigKey: 'listeners.external.allowPlaintextCredentials',
    });
  },
);
