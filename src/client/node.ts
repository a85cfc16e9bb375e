/** The client for Node.js: `OdradekClient` with the WebSockets, clock, timers and codecs of Node.js. */

import { type OdradekOptions, onNode } from '../core/client/core-node.ts';
import type { Checked } from '../core/client/options.ts';
import type { EditionOption } from '../core/platform/editions.ts';
import { type ClientPorts, OdradekClient } from './index.ts';

export type { OdradekOptions } from '../core/client/core-node.ts';
export type { TlsOptions } from '../core/client/tls.ts';
export * from './index.ts';

/**
 * The entry point of the client. It creates producers, consumers and admin clients, which share its
 * connections.
 *
 * ```ts
 * const client = new Odradek({ edition: 2027, bootstrap: 'ws://127.0.0.1:7001' });
 * ```
 */
export class Odradek<E extends number = number> extends OdradekClient<E> {
  /**
   * Creates a client, which connects on its first request. `ports` overrides platform services such as timers
   * or the WebSocket dialer.
   *
   * @throws ClientError `INVALID_CONFIG` if an option is invalid
   */
  constructor(options: Checked<OdradekOptions> & EditionOption<E>, ports: Partial<ClientPorts> = {}) {
    super(...onNode(options, ports));
  }
}
