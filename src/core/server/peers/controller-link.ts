import type { Api } from '../../protocol/api.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { RpcError } from '../../transport/rpc/rpc-error.ts';
import type { Channel, Peers } from './peers.ts';

export interface ControllerLinkOptions {
  readonly nodeId: number;
  readonly peers: Peers;
  /** Returns the node id of the active controller, as far as this node knows. */
  controllerId(): number | undefined;
  /** Handles a request on this node, which is the active controller. */
  handle<Request, Response>(api: Api<Request, Response>, request: Request): Promise<Response>;
}

const CONTROLLER_REQUEST_TIMEOUT_MS = 3000;

/** An in-flight request to a controller on another node. */
interface Waiting {
  readonly controllerId: number;
  giveUp(): void;
}

/**
 * Sends requests to the active controller, whether local or remote. Each call is one attempt; callers handle
 * retries.
 */
export class ControllerLink {
  readonly #options: ControllerLinkOptions;
  readonly #waiting = new Set<Waiting>();

  constructor(options: ControllerLinkOptions) {
    this.#options = options;
  }

  /**
   * Sends a request to the active controller, without retrying.
   * @throws KafkaError NOT_CONTROLLER if no controller is known; RpcError if the controller is unreachable
   */
  send<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    timeoutMs = CONTROLLER_REQUEST_TIMEOUT_MS,
    channel: Channel = 'control',
  ): Promise<Response> {
    const { nodeId, peers } = this.#options;
    const controllerId = this.#options.controllerId();
    if (controllerId === undefined) {
      return Promise.reject(new KafkaError('NOT_CONTROLLER', 'no controller is elected at the moment'));
    }
    if (controllerId === nodeId) return this.#options.handle(api, request);
    return this.#untilReplaced(controllerId, `${api.name} to node ${controllerId}`, (isAbandoned) =>
      peers.call(channel, controllerId, api, request, timeoutMs, isAbandoned),
    );
  }

  /**
   * Fails the in-flight requests to the previous controller after a leader change, because that node may be
   * hung. Waiting for their timeouts would delay heartbeats and ISR changes, and the new controller would
   * fence this broker.
   */
  onQuorumChange(): void {
    const controllerId = this.#options.controllerId();
    if (controllerId === undefined) return;
    for (const waiting of this.#waiting) if (waiting.controllerId !== controllerId) waiting.giveUp();
  }

  #untilReplaced<T>(
    controllerId: number,
    what: string,
    send: (isAbandoned: () => boolean) => Promise<T>,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      const waiting: Waiting = {
        controllerId,
        giveUp: () => {
          this.#waiting.delete(waiting);
          reject(new RpcError('disconnected', `${what} got no response before the controller changed`, true));
        },
      };
      this.#waiting.add(waiting);
      send(() => !this.#waiting.has(waiting))
        .finally(() => this.#waiting.delete(waiting))
        .then(resolve, reject);
    });
  }
}
