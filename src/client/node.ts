/** The client for Node.js: `OdradekClient` with the WebSockets, clock, timers and codecs of Node.js. */

import { installNativeCrc32cLater } from '../platform/crypto/crc32c.ts';
import { nodeDigests } from '../platform/crypto/digests.ts';
import { nodeRandom } from '../platform/crypto/random.ts';
import type { EditionOption } from '../platform/editions.ts';
import { captureContext } from '../platform/process/async-context.ts';
import { nodeClock } from '../platform/time/clock.ts';
import { nodeTimers } from '../platform/time/timers.ts';
import { crc32cJs, setCrc32c } from '../protocol/bytes/crc32c.ts';
import { nodeCodecs } from '../protocol/codecs/native.ts';
import { silentLogger } from './cluster/rpc.ts';
import { type ClientPorts, OdradekClient } from './index.ts';
import type { Checked, OdradekOptions as PortableOptions } from './options.ts';
import { LoopClock, RunningTime } from './running-time.ts';
import { splitTls, type TlsOptions, type TlsProvider } from './tls.ts';

export * from './index.ts';
export type { TlsOptions } from './tls.ts';

/** The options of `new Odradek`. Browsers have all of them except `tls`. */
export interface OdradekOptions extends PortableOptions {
  /**
   * A private certificate authority, and a client certificate for mTLS. Requires `wss://` addresses. A function is
   * called for each connection, so that certificates can be renewed.
   */
  readonly tls?: TlsOptions | TlsProvider | undefined;
}

let triedNativeCrc32c = false;
const processLoop = new LoopClock({ clock: nodeClock, timers: nodeTimers });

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
    if (!triedNativeCrc32c) {
      triedNativeCrc32c = true;
      const install = { js: crc32cJs, install: setCrc32c };
      installNativeCrc32cLater(install, options?.logger ?? silentLogger);
    }
    const [dialer, portable] = splitTls(options, ports.logger ?? options?.logger);
    const { clock = nodeClock, timers = nodeTimers, hasPunctualTimers = true } = ports;
    const loop =
      clock === nodeClock && timers === nodeTimers ? processLoop : new LoopClock({ clock, timers });
    super(portable, {
      dialer,
      clock,
      timers,
      runningTime: hasPunctualTimers ? new RunningTime(loop) : undefined,
      random: nodeRandom,
      digests: nodeDigests,
      captureContext,
      codecs: nodeCodecs(options?.logger ?? silentLogger),
      ...(options?.logger && { logger: options.logger }),
      ...ports,
    });
  }
}
