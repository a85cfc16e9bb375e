/** A cluster of one node beside the simulated cluster. Its records have no second replica. */

import type { NodeConfigInput } from '../../../../src/core/server/config/config.ts';
import { nodeConfig } from '../../../../src/core/server/config/config-check.ts';
import { makeDirectory } from '../../../../src/core/storage/log/files/file-helpers.ts';
import { OdradekNode } from '../../../../src/node/odradek-node.ts';
import type { SimNode } from '../../../sim/node.ts';
import { SimObjectStore } from '../../../sim/object-store.ts';
import type { SimWorld } from '../../../sim/world.ts';
import { ClientMachine } from '../../client-machine.ts';

type Files = ReadonlyMap<string, Uint8Array>;

export class LoneNode {
  readonly machine: SimNode;
  readonly tier: SimObjectStore;
  readonly clients: ClientMachine;
  readonly #config: Partial<NodeConfigInput>;
  #node: OdradekNode | undefined;

  constructor(world: SimWorld, host: string, config: Partial<NodeConfigInput>) {
    this.machine = world.node(host);
    this.tier = new SimObjectStore(world, `${host}-tier`);
    this.clients = new ClientMachine(world, `${host}-client`, [`ws://${host}:7001`]);
    this.#config = config;
  }

  async start(): Promise<void> {
    const { machine } = this;
    const platform = machine.running ? machine.platform : machine.restart();
    const config = nodeConfig({
      nodeId: 1,
      dataDir: 'data',
      host: machine.name,
      port: 7001,
      voters: [`1@${machine.name}:7001`],
      topicDefaults: { replicationFactor: 1 },
      ...this.#config,
    });
    const node = await OdradekNode.open(config, {
      ...platform,
      objectStore: this.tier.portFor(machine.incarnation),
    });
    this.#node = node;
    await node.start();
    while (node.waitingFor !== undefined) await this.clients.sleep(100);
  }

  async stop(how: 'graceful' | 'process' | 'power'): Promise<void> {
    if (how === 'graceful') await this.#node?.stop();
    if (how === 'power') this.machine.powerLoss();
    else this.machine.processCrash();
  }

  /** Takes a volume snapshot. */
  snapshot(): Files {
    const { disk } = this.machine;
    return new Map([...disk.files().keys()].map((path) => [path, Uint8Array.from(disk.peek(path) ?? [])]));
  }

  /** Boots a snapshot with the same address. */
  async startFrom(files: Files): Promise<void> {
    await this.stop('power');
    this.machine.disk.wipe();
    const { disk } = this.machine.restart();
    for (const [path, bytes] of files) {
      await makeDirectory(disk, path.slice(0, path.lastIndexOf('/')));
      const file = await disk.open(path, { create: true });
      await file.write(0, [bytes]);
      await file.close();
    }
    await this.start();
  }
}
