/** The entry point `odradek/live` for Node.js, so that the code of a page also runs in tests and on servers. */

import { nodeRandom } from '../../platform/crypto/random.ts';
import type { EditionOption } from '../../platform/editions.ts';
import { captureContext } from '../../platform/process/async-context.ts';
import { nodeClock } from '../../platform/time/clock.ts';
import { nodeTimers } from '../../platform/time/timers.ts';
import { nodeCodecs } from '../../protocol/codecs/native.ts';
import { silentLogger } from '../cluster/rpc.ts';
import { splitTls, type TlsOptions } from '../tls.ts';
import { LiveClient, type LiveOptions } from './live-client.ts';

export * from './live-client.ts';

/** The small client, which subscribes, keeps tables and sends. */
export class OdradekLive<E extends number = number> extends LiveClient<E> {
  /**
   * Creates a client, which connects when it is first used. Throws `INVALID_CONFIG` for an invalid option. The
   * option `tls` exists only in Node.js.
   */
  constructor(
    options: LiveOptions & EditionOption<E> & { readonly tls?: TlsOptions | (() => TlsOptions) | undefined },
  ) {
    const [dialer, portable] = splitTls(options);
    super(portable, {
      dialer,
      clock: nodeClock,
      timers: nodeTimers,
      random: nodeRandom,
      captureContext,
      codecs: nodeCodecs(silentLogger),
    });
  }
}
