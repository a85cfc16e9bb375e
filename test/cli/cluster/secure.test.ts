import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import { Odradek } from '../../../src/client/node.ts';
import { WsDialer } from '../../../src/core/transport/websocket/ws-dialer.ts';
import { runBin } from '../support/bin.ts';

const hasOpenssl = spawnSync('openssl', ['version']).status === 0;

test.skipIf(!hasOpenssl)(
  'up --secure prints how to connect, and rejects other clients (needs openssl)',
  async () => {
    const dir = mkdtempSync(join(tmpdir(), 'odradek-secure-'));
    const layout = ['--dir', dir, '--base-port', String(await freeBasePort(1)), '--nodes', '1'];
    try {
      const { status, stdout, stderr } = await runBin('cluster', ['up', '--secure', ...layout]);
      expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
      const [, bootstrap = ''] = /bootstrap: (\S+)/.exec(stdout) ?? [];
      expect(stdout).toContain(`kcat -F ${join(dir, 'kcat.conf')} -L`);
      const [, password = ''] =
        /ODRADEK_PASSWORD='(.*?)'/.exec(readFileSync(join(dir, 'client.env'), 'utf8')) ?? [];
      const identity = { pem: { ca: readFileSync(join(dir, 'odradek.pem'), 'utf8') } };
      const connect = (options: object) =>
        new Odradek({ bootstrap, ...options }, { dialer: new WsDialer({ identity }) });

      const admin = connect({ sasl: { username: 'admin', password } });
      await admin.admin().createTopic({ name: 'orders' });
      await admin.close();
      const anonymous = connect({});
      await expect(anonymous.admin().listTopics()).rejects.toThrow('requires authentication');
      await anonymous.close();
    } finally {
      await runBin('cluster', ['down', ...layout]);
      rmSync(dir, { recursive: true, force: true, maxRetries: 10 });
    }
  },
);
