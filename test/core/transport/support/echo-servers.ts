import { afterEach } from 'vitest';
import { createLogger } from '../../../../src/core/platform/logging/logger.ts';
import type { CloseReason, Connection, ListenOptions } from '../../../../src/core/platform/ports.ts';
import { WsNetwork } from '../../../../src/core/transport/websocket/ws-network.ts';

/** Sets up echo servers for a test file. All `cleanups` run after each test. */
export function echoServers() {
  const network = new WsNetwork({ logger: createLogger({ level: 'silent' }) });
  const cleanups: (() => Promise<unknown> | unknown)[] = [];
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0)) await cleanup();
  });

  /** Starts an echo server. `accepted` collects the server side of each connection. */
  async function echoServer(options: Partial<ListenOptions> = {}, on = network) {
    const accepted: Connection[] = [];
    const closes: CloseReason[] = [];
    const listener = await on.listen({
      host: '127.0.0.1',
      port: 0,
      messageBytesMax: 64 << 20,
      connectionsMax: 10,
      onConnection: (connection) => {
        accepted.push(connection);
        return { onMessage: (parts) => connection.send(parts), onClose: (reason) => closes.push(reason) };
      },
      ...options,
    });
    cleanups.push(() => listener.close());
    return { listener, accepted, closes, url: `ws://127.0.0.1:${listener.port}` };
  }

  return { network, cleanups, echoServer };
}
