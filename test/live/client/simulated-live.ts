/** A simulated cluster with the topic `t`, a backend that writes to it, and pages that use the small client. */

import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import type { Dialer } from '../../../src/core/platform/ports.ts';
import { LiveClient, type LiveOptions } from '../../../src/live/client/live-client.ts';
import { simulated } from '../../core/client/support/simulated.ts';

export async function simulatedLive(
  nodes: 1 | 3,
  partitions = 1,
  config: Parameters<typeof simulated>[2] = {},
  configs: Record<string, string> = {},
) {
  const sim = await simulated(nodes, 1, config);
  const { client: backend } = sim.program('backend');
  const admin = backend.admin();
  const createTopic = () =>
    sim.run(admin.createTopic({ name: 't', partitions, replicationFactor: nodes, configs }));
  await createTopic();
  const producer = backend.producer();
  const write = (key: string | null, ...values: (string | null)[]) =>
    sim.run(producer.sendMany(values.map((value) => ({ topic: 't', key, value }))));

  const page = (options: Partial<LiveOptions> = {}, name = 'page') => {
    const { network, clock, timers, random } = sim.world.node(name).platform;
    const wire = {
      dials: [] as { url: string; atMs: number }[],
      sent: 0,
      receivedBytes: 0,
      /** May change a received message. */
      tamper: (_message: Buffer) => {},
      goOnline: () => {},
    };
    const dialer: Dialer = {
      connect(url, limits, handlers) {
        wire.dials.push({ url, atMs: sim.world.nowMs });
        const connection = network.connect(url, limits, {
          ...handlers,
          onMessage(parts) {
            const message = Buffer.concat(parts);
            wire.receivedBytes += message.length;
            wire.tamper(message);
            handlers.onMessage([message]);
          },
        });
        const send = connection.send.bind(connection);
        connection.send = (parts) => {
          wire.sent++;
          send(parts);
        };
        return connection;
      },
    };
    const onOnline = (listener: () => void) => {
      wire.goOnline = listener;
      return () => {};
    };
    const ports = { dialer, clock, timers, random, onOnline, logger: silentLogger };
    return { live: new LiveClient({ bootstrap: sim.cluster.bootstrap, ...options }, ports), wire };
  };
  const names = sim.cluster.nodes.map(({ machine }) => machine.name);
  const disconnect = () => {
    for (const name of names) sim.world.network.resetConnections('page', name);
  };
  /** Runs `act` while the page has no network, and then gives the page time to recover. */
  const offline = async (act: () => Promise<unknown>) => {
    disconnect();
    sim.world.network.cut('page', names);
    await act();
    sim.world.network.heal();
    await sim.wait(20_000);
  };
  return { ...sim, backend, admin, createTopic, write, page, disconnect, offline };
}

export const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i));
