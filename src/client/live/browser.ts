/** The entry point `odradek/live` for browsers, in pages and workers. */

import { browserClock, browserRandom, browserTimers, onOnline } from '../../core/platform/browser.ts';
import type { EditionOption } from '../../core/platform/editions.ts';
import { javascriptCodecs } from '../../core/protocol/codecs/javascript.ts';
import { WebSocketDialer } from '../../core/transport/websocket/web-socket-dialer.ts';
import { LiveClient, type LiveOptions } from '../../live/client/live-client.ts';

export * from '../../live/client/live-client.ts';

/** The small client, which subscribes, keeps tables and sends. */
export class OdradekLive<E extends number = number> extends LiveClient<E> {
  /** Creates a client, which connects when it is first used. Throws `INVALID_CONFIG` for an invalid option. */
  constructor(options: LiveOptions & EditionOption<E>) {
    super(options, {
      dialer: new WebSocketDialer(),
      clock: browserClock,
      timers: browserTimers,
      random: browserRandom,
      codecs: javascriptCodecs,
      onOnline,
    });
  }
}
