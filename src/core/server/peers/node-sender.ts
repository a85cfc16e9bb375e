/** Delivers the requests that a node makes itself, to another node or to its own handlers. */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { LeaderClient, type SendToNode } from '../../cluster/metadata/leader-client.ts';
import type { Platform } from '../../platform/ports.ts';
import type { Api } from '../../protocol/api.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { NODE } from '../../security/principal.ts';
import { RpcError } from '../../transport/rpc/rpc-error.ts';
import type { BrokerContext } from '../apis/context.ts';
import type { BrokerRoute, RequestContext } from '../apis/request-context.ts';
import { brokerRoutes } from '../apis/routes.ts';
import type { ServedApi } from '../apis/serves.ts';
import type { NodeConfig } from '../config/config.ts';
import type { Channel, Peers } from './peers.ts';

export interface NodeSenderOptions {
  readonly config: Pick<NodeConfig, 'nodeId' | 'catalogueVersion'>;
  readonly platform: Pick<Platform, 'clock' | 'timers'>;
  readonly peers: Peers;
  readonly apis: readonly ServedApi[];
  image(): MetadataImage;
  /** It is called at the first local request, because the context contains services that use the sender. */
  context(): BrokerContext;
}

/** A local request takes the same route as one from another node, so every leader applies the same checks. */
export class NodeSender {
  /** The identity with which this node calls its own handlers. */
  readonly self: RequestContext;
  readonly #options: NodeSenderOptions;
  #routes: ReadonlyMap<number, BrokerRoute> | undefined;

  constructor(options: NodeSenderOptions) {
    this.#options = options;
    this.self = localCaller(options.config);
  }

  /** Returns a function that sends to any node, and reaches other nodes over `channel`. */
  on(channel: Channel): SendToNode {
    const { config, peers } = this.#options;
    return (nodeId, api, request, timeoutMs) =>
      nodeId === config.nodeId
        ? this.handle(api, request, this.self)
        : peers.call(channel, nodeId, api, request, timeoutMs);
  }

  /** Creates a client for partition leaders that reaches other nodes over `channel`. */
  leaders(channel: Channel, timeoutMs: number): LeaderClient {
    const { platform, image } = this.#options;
    return new LeaderClient({
      clock: platform.clock,
      timers: platform.timers,
      timeoutMs,
      image,
      send: this.on(channel),
      isConnectionError: (error) => error instanceof RpcError,
    });
  }

  /** Handles a request on this node, with the checks that apply to `from`. `limited` adds quotas to the route. */
  async handle<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    from: RequestContext,
    limited = (route: BrokerRoute) => route,
  ): Promise<Response> {
    this.#routes ??= new Map(
      brokerRoutes(this.#options.context(), this.#options.apis).map((route) => [route.api.key, route]),
    );
    const route = this.#routes.get(api.key);
    const response =
      route && (await limited(route).handler(request, { ...from, apiVersion: api.maxVersion }));
    if (response === undefined) throw new KafkaError('BROKER_NOT_AVAILABLE', 'the session has ended');
    return response as Response;
  }
}

function localCaller({ nodeId, catalogueVersion }: NodeSenderOptions['config']): RequestContext {
  const clientId = `node-${nodeId}`;
  return {
    clientId,
    apiVersion: 0,
    reserveResponse: (bytesMax) => bytesMax,
    caller: {
      connectionId: -1,
      remote: 'local',
      listener: '',
      encoding: 'websocket',
      catalogueVersion,
      isEncrypted: false,
      principal: { type: NODE, name: clientId },
      closed: false,
      identify() {},
      handOver() {},
      onClose() {},
      close() {},
    },
  };
}
