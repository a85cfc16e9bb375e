/** The client for browsers, in pages and workers: `OdradekClient` with the browser's WebSocket and timers. */

import type { Checked, OdradekOptions } from '../core/client/options.ts';
import {
  browserClock,
  browserRandom,
  browserTimers,
  onOnline,
  onPageState,
} from '../core/platform/browser.ts';
import type { EditionOption } from '../core/platform/editions.ts';
import { javascriptCodecs } from '../core/protocol/codecs/javascript.ts';
import { WebSocketDialer } from '../core/transport/websocket/web-socket-dialer.ts';
import { OdradekClient } from './index.ts';

export * from './index.ts';

/**
 * After failed connections, a browser delays new WebSockets by up to 5 s (Chromium's WebSocketThrottler).
 * With a shorter timeout, a page that had been offline for a long time would abandon each attempt before it
 * started.
 */
const CONNECT_TIMEOUT_MS = 7_000;

/**
 * The client for browsers. It creates producers, consumers and admin clients, which share its connections.
 *
 * ```ts
 * const client = new Odradek({ edition: 2027, bootstrap: 'ws://127.0.0.1:7001' });
 * ```
 */
export class Odradek<E extends number = number> extends OdradekClient<E> {
  /**
   * Creates a client, which connects on its first request. Throws `INVALID_CONFIG` for an invalid option.
   */
  constructor(options: Checked<OdradekOptions> & EditionOption<E>) {
    super(
      { connectTimeoutMs: CONNECT_TIMEOUT_MS, ...options },
      {
        dialer: new WebSocketDialer(),
        clock: browserClock,
        timers: browserTimers,
        random: browserRandom,
        codecs: javascriptCodecs,
        onOnline,
        onPageState,
        ...(options?.logger && { logger: options.logger }),
      },
    );
  }
}
