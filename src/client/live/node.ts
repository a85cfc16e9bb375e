/** The entry point `odradek/live` for Node.js, so that the code of a page also runs in tests and on servers. */

import { silentLogger } from '../../core/client/cluster/rpc.ts';
import { splitTls, type TlsOptions } from '../../core/client/tls.ts';
import { nodeRandom } from '../../core/platform/crypto/random.ts';
import type { EditionOption } from '../../core/platform/editions.ts';
import { captureContext } from '../../core/platform/process/async-context.ts';
import { nodeClock } from '../../core/platform/time/clock.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { nodeCodecs } from '../../core/protocol/codecs/native.ts';
import { LiveClient, type LiveOptions } from '../../live/client/live-client.ts';

export * from '../../live/client/live-client.ts';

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
