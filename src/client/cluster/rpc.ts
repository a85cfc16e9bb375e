/** The interfaces to what lies below the client: links to nodes, clock, timers. */

import type { Clock, Logger, Random, Timers } from '../../platform/ports.ts';
import type { Api } from '../../protocol/api.ts';

export interface SendOptions {
  readonly timeoutMs: number;
  /**
   * The node sends no answer (produce with acks 0), so the promise settles once the request was handed over.
   */
  readonly oneWay?: boolean;
}

/**
 * A link to one node. It connects by itself at the first request. When it cannot, requests fail with
 * retriable `KafkaError`s.
 */
export interface NodeLink {
  send<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    options: SendOptions,
  ): Promise<Response>;
  close(): void;
}

/**
 * Opens a link to a WebSocket URL. `onClose` is called when its connection fails or ends, except by `close`.
 */
type OpenLink = (url: string, onClose: (reason: string) => void) => NodeLink;

export interface Time {
  readonly clock: Clock;
  readonly timers: Timers;
}

/**
 * The code in this folder reaches time, random numbers and sockets only through these. `clock` and `timers` are for
 * timeouts, and may stand still while the program is blocked (see `running-time.ts`).
 */
export interface ClientRuntime extends Time {
  readonly openLink: OpenLink;
  /** Every node is reached by the bootstrap address. */
  readonly oneAddress?: boolean;
  /** Never stands still. For what others measure too, such as the session of a group member. */
  readonly realTime: Time;
  readonly random: Random;
  readonly logger: Logger;
  /** Receives what somebody must see even where no logger was configured. */
  readonly warnings: Logger;
}

/** The logger of clients that are given none. */
export const silentLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  child: () => silentLogger,
};
