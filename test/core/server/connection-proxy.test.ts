/** Tests that a proxying node relays messages with bounded buffering. */
import { expect, test } from 'vitest';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import type { Connection, ConnectionHandlers } from '../../../src/core/platform/ports.ts';
import { ConnectionProxy } from '../../../src/core/server/listeners/connection-proxy.ts';

class FakeConnection implements Connection {
  readonly remote = '10.0.0.1:5';
  readonly sent: string[] = [];
  bufferedBytes = 0;
  isRead = true;
  closed: string | undefined;

  send(parts: readonly Uint8Array[]): void {
    this.sent.push(Buffer.concat(parts).toString());
  }
  setReading(isRead: boolean): void {
    this.isRead = isRead;
  }
  close(reason = ''): void {
    this.closed = reason;
  }
}

const message = (text: string) => [Buffer.from(text)];

async function connected() {
  const [client, node] = [new FakeConnection(), new FakeConnection()];
  let ofNode: ConnectionHandlers | undefined;
  const proxy = new ConnectionProxy(
    {
      connectFor: async (id, original, handlers) => {
        expect([id, original]).toEqual([
          3,
          { remote: client.remote, listener: 'web', isEncrypted: false, subject: null },
        ]);
        ofNode = handlers;
        return node;
      },
    },
    silentLogger,
  );
  const ofClient = proxy.connect(client, 3, 'web');
  expect(client.isRead).toBe(false);
  await Promise.resolve();
  await Promise.resolve();
  if (!ofNode) throw new Error('nobody was called');
  return { client, node, ofClient, ofNode };
}

test('messages are relayed in both directions with backpressure', async () => {
  const { client, node, ofClient, ofNode } = await connected();
  expect(client.isRead).toBe(true);
  ofClient.onMessage(message('ask'));
  client.bufferedBytes = 2 ** 21;
  ofNode.onMessage(message('answer'));
  expect([node.sent, client.sent]).toEqual([['ask'], ['answer']]);
  expect([client.isRead, node.isRead]).toEqual([true, false]);
  ofClient.onDrain?.();
  expect(node.isRead).toBe(true);
});

test('each side is closed when the other is', async () => {
  const first = await connected();
  first.ofNode.onClose({ code: 'reset', message: 'the node died' });
  expect(first.client.closed).toBe('node 3: the node died');
  const second = await connected();
  second.ofClient.onClose({ code: 'closed', message: 'bye' });
  expect(second.node.closed).toBe('');
});
