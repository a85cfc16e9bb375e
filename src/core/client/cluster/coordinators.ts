/** Discovers and caches the coordinator of each group, and rediscovers it when it moves. */

import type { Timer } from '../../platform/ports.ts';
import type { Api } from '../../protocol/api.ts';
import { ERROR_CODE, errorDefinition, errorFor, KafkaError } from '../../protocol/errors/errors.ts';
import { ANY_COORDINATOR, FindCoordinator } from '../../protocol/messages/find-coordinator.ts';
import type { MetadataCache } from './metadata-cache.ts';
import { notSentError } from './node-checks.ts';
import type { Abandonable, ClientRuntime, SendOptions } from './rpc.ts';

/** The part of `Cluster` that is needed to find a coordinator and to talk to it. */
interface Nodes {
  readonly runtime: ClientRuntime;
  readonly limits: { readonly slowRequestMs: number; readonly requestTimeoutMs: number };
  readonly metadata: MetadataCache;
  sendHedged<Request, Response>(api: Api<Request, Response>, request: Request): Promise<Response>;
  send<Request, Response>(
    nodeId: number,
    api: Api<Request, Response>,
    request: Request,
    options: SendOptions,
  ): Promise<Response>;
}

interface CoordinatorSendOptions extends Abandonable {
  readonly timeoutMs?: number;
  readonly channel?: string | undefined;
  /** Called once the coordinator is known, before the request is sent. */
  readonly onFound?: () => void;
}

const GROUP_KEY_TYPE = 0;

export class Coordinators {
  readonly #nodes: Nodes;
  readonly #nodeIds = new Map<string, number>();
  /** The lookup in flight. All groups share it, or a slow coordinator would get one more request for each that waits. */
  #lookup: Promise<number> | undefined;

  constructor(nodes: Nodes) {
    this.#nodes = nodes;
  }

  /**
   * Sends a request to a group's coordinator. `errorOf` extracts the error code of the response, which shows
   * whether the coordinator has moved.
   */
  async send<Request, Response>(
    groupId: string,
    api: Api<Request, Response>,
    request: Request,
    errorOf: (response: Response) => number,
    options: CoordinatorSendOptions = {},
  ): Promise<Response> {
    const { timeoutMs = this.#nodes.limits.requestTimeoutMs, channel, onFound } = options;
    const { resets } = this.#nodes.metadata.history;
    const nodeId = await this.#nodeIdOf(groupId);
    if (this.#nodes.metadata.history.resets !== resets) throw notSentError();
    onFound?.();
    const watch = this.#watch(groupId, nodeId);
    let hasFailed = false;
    const isAbandoned = () => hasFailed || options.isAbandoned?.() === true;
    try {
      const response = await Promise.race([
        this.#nodes.send(nodeId, api, request, { timeoutMs, channel, isAbandoned }),
        watch.moved,
      ]);
      const { action } = errorDefinition(errorOf(response));
      if (action === 'refresh-metadata') this.#forget(groupId, nodeId);
      return response;
    } catch (error) {
      hasFailed = true;
      this.#forget(groupId, nodeId);
      throw error;
    } finally {
      watch.stop();
    }
  }

  /**
   * Sends a request before it returns, if the coordinator is known and connected, for a page that is being left. Nobody
   * may be there for a lookup or a retry. Resolves whatever the outcome is.
   */
  async sendNow<Request>(
    groupId: string,
    api: Api<Request, unknown>,
    request: Request,
    channel?: string,
  ): Promise<void> {
    const nodeId = this.#nodeIds.get(groupId);
    const options = { timeoutMs: this.#nodes.limits.requestTimeoutMs, channel };
    if (nodeId !== undefined) await this.#nodes.send(nodeId, api, request, options).catch(() => {});
  }

  async #nodeIdOf(groupId: string): Promise<number> {
    return this.#nodeIds.get(groupId) ?? (await this.#find(groupId));
  }

  async #find(groupId: string): Promise<number> {
    this.#lookup ??= this.#lookUp().finally(() => (this.#lookup = undefined));
    const nodeId = await this.#lookup;
    this.#nodeIds.set(groupId, nodeId);
    return nodeId;
  }

  async #lookUp(): Promise<number> {
    const response = await this.#nodes.sendHedged(FindCoordinator, {
      keyType: GROUP_KEY_TYPE,
      // One node coordinates all groups and transactions, so any key finds it. Use a placeholder, because
      // with a real id the broker would require the client to be authorized for that id.
      coordinatorKeys: [ANY_COORDINATOR],
    });
    const [found] = response.coordinators;
    if (found === undefined) throw new KafkaError('COORDINATOR_NOT_AVAILABLE');
    if (found.errorCode !== ERROR_CODE.NONE) throw errorFor(found.errorCode, found.errorMessage);
    this.#nodes.runtime.nodes.add(found);
    return found.nodeId;
  }

  /**
   * Repeats FindCoordinator periodically while a request is pending. `moved` rejects if the coordinator has
   * changed.
   */
  #watch(groupId: string, nodeId: number): { moved: Promise<never>; stop: () => void } {
    const { timers } = this.#nodes.runtime;
    const { slowRequestMs } = this.#nodes.limits;
    let stopped = false;
    let timer: Timer | undefined;
    const moved = new Promise<never>((_, reject) => {
      const check = async () => {
        const found = await this.#find(groupId).catch(() => nodeId);
        if (stopped) return;
        if (found === nodeId) timer = timers.set(slowRequestMs, () => void check());
        else
          reject(
            new KafkaError('NETWORK_EXCEPTION', `group ${groupId} moved from node ${nodeId} to ${found}`),
          );
      };
      timer = timers.set(slowRequestMs, () => void check());
    });
    // `moved` may reject after the request has completed, when nothing awaits it any more. This empty handler
    // prevents an unhandled rejection.
    moved.catch(() => {});
    const stop = () => {
      stopped = true;
      if (timer !== undefined) timers.clear(timer);
    };
    return { moved, stop };
  }

  #forget(groupId: string, nodeId: number): void {
    if (this.#nodeIds.get(groupId) === nodeId) this.#nodeIds.delete(groupId);
  }
}
