/** The interfaces through which the client uses connections, clocks and timers. */

import type {
  Clock,
  ConnectionStep,
  Dialer,
  Isolate,
  Logger,
  PageState,
  Random,
  Timers,
} from '../../platform/ports.ts';
import type { Api } from '../../protocol/api.ts';
import type { JsonOptions } from '../json-options.ts';
import type { ClientTracer } from '../tracing.ts';
import type { NodeDirectory } from './node-directory.ts';
import type { PushListener, PushStream } from './push-streams.ts';

export interface Abandonable {
  /**
   * Returns true once the caller has given up. A request that is still waiting by then, as for a handshake or a
   * throttle, is never sent, and fails with BROKER_NOT_AVAILABLE.
   */
  readonly isAbandoned?: (() => boolean) | undefined;
}

/** One attempt of a retried call. Every request that changes something must be sent with it. */
export interface Attempt extends Abandonable {
  /** Counts from 0. */
  readonly number: number;
}

export interface SendOptions extends Abandonable {
  readonly timeoutMs: number;
  /** The node that the request is meant for. It is not sent if another node has responded at the address. */
  readonly nodeId?: number | undefined;
  /** True if the request has no response (Produce with `acks=0`). The promise then resolves once it is sent. */
  readonly oneWay?: boolean | undefined;
  /** Sends the request on a separate connection, which all requests with this name share. */
  readonly channel?: string | undefined;
  /** Receives the messages of a Subscribe request. The link assigns the id, and calls `onOpen` after the response. */
  readonly push?: (PushListener & { onOpen(stream: PushStream): void }) | undefined;
}

/**
 * A connection to one node, opened on the first request. If it cannot connect, requests fail with retriable
 * `KafkaError`s.
 */
export interface NodeLink {
  /** What the link's pending requests are waiting for. Undefined if there are none. */
  readonly step?: ConnectionStep | undefined;
  /** The node of the client's cluster that the link is connected to, if it is. */
  readonly nodeId?: number | undefined;
  send<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    options: SendOptions,
  ): Promise<Response>;
  close(): void;
}

/**
 * Opens a link to a WebSocket URL. `onClose` is called on every disconnect that `close` did not cause. `mayIdle`
 * returns whether liveness checks may slow down between requests. The link reports to `nodes`.
 */
type OpenLink = (
  url: string,
  onClose: (reason: string) => void,
  mayIdle: () => boolean,
  nodes: NodeDirectory,
) => NodeLink;

export interface Time {
  readonly clock: Clock;
  readonly timers: Timers;
}

/**
 * The client's only source of time, random numbers and connections. `clock` and `timers` measure timeouts and
 * may pause while the event loop is blocked (see `running-time.ts`).
 */
export interface ClientRuntime extends Time {
  readonly openLink: OpenLink;
  readonly nodes: NodeDirectory;
  readonly dialer?: Pick<Dialer, 'prefetch'>;
  /** If true, connections to all nodes are proxied through the bootstrap address. */
  readonly oneAddress?: boolean;
  /** A clock that never pauses, for timeouts that brokers also measure, such as the group session timeout. */
  readonly realTime: Time;
  readonly random: Random;
  readonly logger: Logger;
  /** The logger for important warnings. It writes to the console if the application configured no logger. */
  readonly warnings: Logger;
  readonly captureContext?: (() => Isolate) | undefined;
  readonly tracer?: ClientTracer | undefined;
  /** The defaults of JSON serdes. Pass the runtime to `forClient` to apply them. */
  readonly json?: JsonOptions | undefined;
  readonly edition?: number | undefined;
  /** Undefined means false, with a warning. */
  readonly allJobs?: boolean | undefined;
  /** Registers a clean-up for the moment when a test cluster deletes its data. */
  readonly onClusterDeleted?: ((cleanUp: () => Promise<void>) => void) | undefined;
  /** Replaces the default directory for the state of streams. It returns undefined on a machine without a disk. */
  readonly stateDirectory?: (() => string | undefined) | undefined;
  /** Reports the life cycle of a browser page, until the returned function is called. Use `Cluster.page`. */
  readonly onPageState?: ((listener: (state: PageState) => void) => () => void) | undefined;
}

/** The default logger, which discards everything. */
export const silentLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  child: () => silentLogger,
};
