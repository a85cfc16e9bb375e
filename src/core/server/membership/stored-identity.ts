/** Keeps `node.json` up to date while the node runs. */

import type { Platform } from '../../platform/ports.ts';
import type { NodeConfig } from '../config/config.ts';
import { type Identity, saveIdentity } from './identity.ts';
import { locate, type StoredAddresses, type StoredLog } from './relocation.ts';

type Ports = Pick<Platform, 'disk' | 'logger'>;

export class StoredIdentity {
  readonly #config: NodeConfig;
  readonly #ports: Ports;
  readonly #addresses: StoredAddresses;
  #current: Identity;

  constructor(loaded: Identity, config: NodeConfig, ports: Ports, addresses: StoredAddresses) {
    this.#current = loaded;
    this.#config = config;
    this.#ports = ports;
    this.#addresses = addresses;
  }

  /** The newest identity, even if its write has not finished. */
  get current(): Identity {
    return this.#current;
  }

  /** Detects whether the cluster has moved or the data directory is a copy, and persists the result. */
  async locate(log: StoredLog): Promise<void> {
    const before = this.#current.location;
    const location = locate(before, this.#config.voters, log);
    this.#addresses.moveTo(location, before);
    if (location !== before) await this.#save({ location });
  }

  /** Records the cluster and its addresses when the data directory first joins one. */
  join(clusterId: string): Promise<void> {
    return this.#save({
      clusterId,
      location: locate(this.#current.location, this.#config.voters, undefined),
    });
  }

  /** Records which placeholders in the config file may no longer be taken literally. */
  async requireVariables(): Promise<void> {
    const expandsVariables = this.#config.placeholders?.settles;
    if (!expandsVariables || this.#current.expandsVariables === expandsVariables) return;
    // A full disk must not keep the node from starting, and the next start tries again.
    await this.#save({ expandsVariables }).catch((error: unknown) =>
      this.#ports.logger.warn({ error }, 'Could not update node.json'),
    );
  }

  #save(changes: Partial<Identity>): Promise<void> {
    this.#current = { ...this.#current, ...changes };
    return saveIdentity(this.#ports.disk, this.#config.dataDir, this.#current);
  }
}
