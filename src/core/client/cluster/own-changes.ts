/**
 * Lets a client read its own admin changes. Any node serves a description from its copy of the metadata, which may lag.
 * So after a change, the first read at each address makes that node apply all committed metadata (Raft thesis 6.4).
 */

import type { AnyApi } from '../../protocol/api.ts';
import { Metadata, type MetadataRequest, NO_TOPICS } from '../../protocol/messages/metadata.ts';

/** A request that the node serves only after the quorum has confirmed its metadata. */
export const CONFIRMED: MetadataRequest = { ...NO_TOPICS, isLinearizable: true };

const isRead = ({ key, name }: AnyApi): boolean => key === Metadata.key || /^(Describe|List|Read)/.test(name);

export class OwnChanges {
  /** The confirmation of each address since the last change. Undefined until the first change. */
  #confirmed: Map<string, Promise<unknown>> | undefined;

  /** Called when an admin request has ended. Even one that failed may have changed something. */
  onEnded(api: AnyApi): void {
    if (!isRead(api)) this.#confirmed = new Map();
  }

  /** Behind a load balancer, the next connection to the same address may reach another node. */
  onDisconnected(url: string): void {
    this.#confirmed?.delete(url);
  }

  /** Returns what a request must wait for. If the confirmation fails, it proceeds, because reads must work without a quorum. */
  before(api: AnyApi, url: string, confirm: () => Promise<unknown>): Promise<unknown> | undefined {
    const confirmed = this.#confirmed;
    if (!confirmed || !isRead(api)) return undefined;
    if (!confirmed.has(url))
      confirmed.set(
        url,
        confirm().catch((error: Error) => {
          confirmed.delete(url);
          // Only the errors of the transport have a cause, and the request would meet them too.
          if (error.cause) throw error;
        }),
      );
    return confirmed.get(url);
  }
}
