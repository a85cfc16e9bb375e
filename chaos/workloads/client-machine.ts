import { type ClientEvents, OdradekClient, type SaslOptions } from '../../src/client/index.ts';
import { nodeDigests } from '../../src/platform/crypto/digests.ts';
import { ScramClient } from '../../src/security/scram-client.ts';
import { type Login, saslLogin } from '../../src/transport/login.ts';
import type { SimNode } from '../sim/node.ts';
import type { SimWorld } from '../sim/world.ts';

/** A machine outside the cluster on which clients run. */
export class ClientMachine {
  readonly machine: SimNode;
  readonly #bootstrap: readonly string[];
  readonly #onTruncated: (lost: ClientEvents['truncated']) => void;
  readonly #sasl: SaslOptions | undefined;

  /** `onTruncated` is told whenever a log lost records that one of the clients had read. */
  constructor(
    world: SimWorld,
    name: string,
    bootstrap: readonly string[],
    onTruncated: (lost: ClientEvents['truncated']) => void = () => {},
    sasl?: SaslOptions,
  ) {
    this.#sasl = sasl;
    this.machine = world.node(name);
    this.#bootstrap = bootstrap;
    this.#onTruncated = onTruncated;
  }

  /** The present process, as it is called in a history: a restarted one is another. */
  get processName(): string {
    return `${this.machine.name}/${this.machine.incarnation.number}`;
  }

  /** Makes a client that logs in as the user of this machine, if there is one, or as another. */
  client(sasl = this.#sasl): OdradekClient {
    const { network, clock, timers, random, logger } = this.machine.platform;
    const options = { bootstrap: this.#bootstrap, clientId: this.machine.name, ...(sasl && { sasl }) };
    const ports = { dialer: network, clock, timers, random, logger, digests: nodeDigests };
    const client = new OdradekClient(options, ports);
    client.on('truncated', this.#onTruncated);
    // No fault restores or replaces the cluster. A client that believes so may write its records twice.
    client.on('clusterReset', ({ reason }) => {
      this.machine.crashes.push(new Error(`a client takes the cluster for ${reason}`));
    });
    return client;
  }

  /** The same login for single connections. */
  login(): Login | undefined {
    if (!this.#sasl) return undefined;
    const scram = new ScramClient(this.#sasl, nodeDigests, this.machine.platform.random);
    return saslLogin({ mechanism: 'SCRAM-SHA-256', messages: () => scram.messages() });
  }

  sleep(delayMs: number): Promise<void> {
    const { timers } = this.machine.platform;
    return new Promise((resolve) => timers.set(delayMs, resolve));
  }
}
