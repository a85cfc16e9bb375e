/**
 * The simulated platform runs a whole cluster with its disks, network and clients in one process, in virtual
 * time. It imports only `core/platform/` from `src/`, so every layer can run on it. The same seed always gives the
 * same `traceHash`.
 *
 * Start with `timeline.ts` (the event loop), then read `node.ts`, `disk.ts` and `network.ts`.
 */
import { SimNetwork } from './network.ts';
import { SimNode } from './node.ts';
import { Timeline } from './timeline.ts';

export class SimWorld extends Timeline {
  readonly #nodes = new Map<string, SimNode>();
  readonly network: SimNetwork = new SimNetwork(this, this.#nodes);

  get nodes(): Iterable<SimNode> {
    return this.#nodes.values();
  }

  /** Returns the machine with this host name, creating and starting it on first use. */
  node(name: string): SimNode {
    let node = this.#nodes.get(name);
    if (node === undefined) {
      node = new SimNode(this, this.network, name);
      this.#nodes.set(name, node);
    }
    return node;
  }
}
