// A module that loads on demand would race virtual time.
import '../../src/client/admin/operations.ts';
import {
  type ClientEvents,
  type ClientPorts,
  OdradekClient,
  type SaslOptions,
} from '../../src/client/index.ts';
import { nodeDigests } from '../../src/core/platform/crypto/digests.ts';
import { ScramClient } from '../../src/core/security/scram-client.ts';
import { type ClientAuthenticator, saslAuthenticator } from '../../src/core/transport/rpc/sasl-client.ts';
import type { SimNode } from '../sim/node.ts';
import type { SimWorld } from '../sim/world.ts';

/** Connects a machine's clients to the checks for lost data. */
interface Losses {
  /** Called when a log has lost records that one of the clients had read. */
  readonly onTruncated: (lost: ClientEvents['truncated']) => void;
  /** Returns the number of quorum recoveries so far. */
  readonly recoveries: () => number;
  /** True if a planned switch may send the clients to another cluster. */
  readonly mayMove?: boolean;
}

/** A machine outside the cluster on which clients run. */
export class ClientMachine {
  readonly machine: SimNode;
  readonly #bootstrap: readonly string[];
  readonly #losses: Losses;
  readonly #sasl: SaslOptions | undefined;

  constructor(
    world: SimWorld,
    name: string,
    bootstrap: readonly string[],
    losses: Losses = { onTruncated: () => {}, recoveries: () => 0 },
    sasl?: SaslOptions,
  ) {
    this.#sasl = sasl;
    this.machine = world.node(name);
    this.#bootstrap = bootstrap;
    this.#losses = losses;
  }

  /** The name of the current process in the history. It changes with each restart. */
  get processName(): string {
    return `${this.machine.name}/${this.machine.incarnation.number}`;
  }

  /** Creates a client that authenticates with `sasl`, which defaults to this machine's credentials, or not at all with null. */
  client(
    sasl: SaslOptions | null = this.#sasl ?? null,
    clientId = this.machine.name,
    edition?: number,
    morePorts: Partial<ClientPorts> = {},
  ): OdradekClient {
    const { network, clock, timers, random, logger } = this.machine.platform;
    const options = { bootstrap: this.#bootstrap, clientId, edition, ...(sasl && { sasl }) };
    const ports = { dialer: network, clock, timers, random, logger, digests: nodeDigests };
    // Virtual time does not wait for real files.
    const client = new OdradekClient(options, { ...ports, stateDirectory: () => undefined, ...morePorts });
    const { onTruncated, recoveries, mayMove } = this.#losses;
    let resets = 0;
    client.on('truncated', (lost) => {
      // After a reset, a consumer finds its position by timestamp, and reports a step back as a truncation.
      if (resets === 0) onTruncated(lost);
    });
    // Without a quorum recovery, this event is a false alarm that could cause duplicates.
    client.on('clusterReset', ({ reason }) => {
      if (reason === 'replaced' && mayMove) return;
      if (reason === 'restored' && ++resets <= recoveries()) return;
      this.machine.crashes.push(new Error(`a client reports the cluster as ${reason}`));
    });
    return client;
  }

  /** Returns a SASL handshake with this machine's credentials, for raw connections. */
  login(): ClientAuthenticator | undefined {
    if (!this.#sasl) return undefined;
    const scram = new ScramClient(this.#sasl, nodeDigests, this.machine.platform.random);
    return saslAuthenticator({ mechanism: 'SCRAM-SHA-256', messages: () => scram.messages() });
  }

  sleep(delayMs: number): Promise<void> {
    const { timers } = this.machine.platform;
    return new Promise((resolve) => timers.set(delayMs, resolve));
  }
}
