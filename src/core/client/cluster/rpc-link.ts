/**
 * A connection of the client to one address. It serves no request before the handshake has shown the expected cluster
 * and node, and it reports all that it learns to the node directory.
 */

import type { CloseReason, ConnectionStep, Timer } from '../../platform/ports.ts';
import { registerTwin } from '../../platform/process/twin-classes.ts';
import { nodeIn } from '../../platform/text/address.ts';
import { backoffMs } from '../../platform/time/retry.ts';
import type { Api } from '../../protocol/api.ts';
import { ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import { ApiVersions, type ApiVersionsResponse } from '../../protocol/messages/api-versions.ts';
import {
  Metadata,
  type MetadataRequest,
  type MetadataResponse,
  NO_TOPICS,
} from '../../protocol/messages/metadata.ts';
import { RpcClient, type RpcClientOptions } from '../../transport/rpc/rpc-client.ts';
import { RpcError } from '../../transport/rpc/rpc-error.ts';
import { SESSION_DEFAULTS } from '../../transport/rpc/rpc-session.ts';
import type { SendRequest } from '../../transport/rpc/sasl-client.ts';
import { isRetriable } from '../errors.ts';
import { type DirectoryLink, isRedirect, type NodeDirectory } from './node-directory.ts';
import { type PushListener, type PushStream, PushStreams } from './push-streams.ts';
import type { NodeLink, SendOptions } from './rpc.ts';

/** The first and the longest interval at which a proxied link tries the advertised address again. */
const RECHECK_MS = 2_000;
const RECHECK_MS_MAX = 600_000;
const RECHECK_TIMEOUT_MS = 30_000;

const watching = (request: MetadataRequest): MetadataRequest => ({ watchesNodes: true, ...request });

export interface RpcLinkOptions extends Omit<RpcClientOptions, 'handshake' | 'onClose'> {
  readonly nodes: NodeDirectory;
  readonly onDisconnected: (reason: string) => void;
}

/** A response exceeded `responseBytesMax`, so the connection was closed and all its pending requests failed. */
export class ResponseLimitError extends KafkaError {
  override readonly advice = 'Raise responseBytesMax of the client, or lower fetchBytesMax of the consumer.';

  constructor({ url, responseBytesMax }: RpcLinkOptions, cause: RpcError) {
    const message = `a response of ${url} is larger than ${responseBytesMax} bytes (responseBytesMax)`;
    super('NETWORK_EXCEPTION', message, { cause });
  }
}
registerTwin('ResponseLimitError', ResponseLimitError);

export class RpcLink implements NodeLink, DirectoryLink {
  readonly url: string;
  isOpen = false;
  isReady = false;
  readonly #options: RpcLinkOptions;
  readonly #nodes: NodeDirectory;
  readonly #streams = new PushStreams();
  /** The nodes for which requests are waiting for the handshake. */
  readonly #wantedIds = new Set<number>();
  #client: RpcClient;
  /** The last client that was closed because of what its node said, and the error for its unsent calls. */
  #rejected: { readonly client: RpcClient; readonly error: KafkaError } | undefined;
  #hello: ApiVersionsResponse | undefined;
  /** The id of the cluster that the current connection leads to. */
  #clusterId: string | null | undefined;
  #startedAtMs = 0;
  #lastResponseMs = Number.NEGATIVE_INFINITY;
  /** True once the link has carried a subscription or a share session. */
  #hasSessions = false;
  #metadataRequests = 0;
  #recheck: Timer | undefined;
  #recheckLink: RpcLink | undefined;
  #closed = false;

  constructor(options: RpcLinkOptions) {
    this.url = options.url;
    this.#options = options;
    this.#nodes = options.nodes;
    this.#client = this.#newClient();
  }

  get step(): ConnectionStep | undefined {
    return this.#client.pendingRequests > 0 ? this.#client.step : undefined;
  }

  get isInUse(): boolean {
    return this.isOpen && (this.#hasSessions || this.#client.pendingRequests > 0);
  }

  get nodeId(): number | undefined {
    return this.#client.connected && this.#clusterId === this.#nodes.clusterId
      ? this.#hello?.nodeId
      : undefined;
  }

  /** Registers the listener of a subscription. The caller then sends Subscribe with the id of the stream. */
  addStream(listener: PushListener): PushStream {
    return this.#streams.add(this.#client, listener);
  }

  async send<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    options: SendOptions,
  ): Promise<Response> {
    const client = this.#client;
    const { nodeId } = options;
    if (nodeId !== undefined && !client.connected) this.#wantedIds.add(nodeId);
    const wrongNode = client.connected && this.#rejectUnless(nodeId);
    if (wrongNode) throw this.#translate(new RpcError('closed', wrongNode), client);
    const sentAtMs = this.#options.clock.monotonicMs();
    if (options.channel || options.push) this.#hasSessions = true;
    if (!client.connected) this.#onConnecting(sentAtMs);
    const stream = options.push && this.addStream(options.push);
    try {
      if (options.oneWay) {
        await client.send(api, request, options);
        return undefined as Response;
      }
      const response = await (api.key === Metadata.key
        ? (this.#learnFrom(
            client.call(Metadata, watching(request as MetadataRequest), options),
          ) as Promise<Response>)
        : client.call(api, stream ? { ...request, subscriptionId: stream.id } : request, options));
      if (stream) options.push?.onOpen(stream);
      this.#lastResponseMs = this.#options.clock.monotonicMs();
      return response;
    } catch (error) {
      stream?.close();
      // If nothing has arrived for a whole timeout, the connection may be half-open. A handshake has its own timeout.
      const isSilent =
        error instanceof RpcError && error.code === 'timeout' && this.#lastResponseMs < sentAtMs;
      if (isSilent && client.connected) this.reset(error.message);
      throw this.#translate(error, client);
    }
  }

  reset(reason: string): void {
    if (this.#closed) return;
    const client = this.#client;
    this.#client = this.#newClient();
    client.close(reason);
    this.#onDisconnected(reason);
  }

  close(): void {
    this.#closed = true;
    this.#client.close();
    this.#leave();
  }

  #newClient(): RpcClient {
    const { url, connectTimeoutMs = SESSION_DEFAULTS.connectTimeoutMs, onPush } = this.#options;
    const serverId = nodeIn(url);
    return new RpcClient({
      isClient: true,
      ...this.#options,
      ...(serverId !== undefined && { serverId }),
      handshake: {
        timeoutMs: (step) => this.#nodes.connectTimeoutMs(url, step, connectTimeoutMs),
        onHello: (hello, call) => this.#onHello(hello, call),
        verify: (call) => this.#onAuthenticated(call),
        // A node of the former cluster may not know of a switch yet.
        onAnnouncement: (nodes) => void (nodes.clusterId === this.#nodes.clusterId && this.#learn(nodes)),
      },
      onOpen: (nodeId) => this.#onOpen(nodeId),
      onPush: (message) => {
        onPush?.(message);
        this.#streams.onPush(message);
      },
      onClose: (reason, wasOpen) => this.#onClose(reason, wasOpen),
    });
  }

  #onConnecting(nowMs: number): void {
    if (this.#closed || this.#nodes.links.has(this)) return;
    this.#startedAtMs = nowMs;
    this.#hello = undefined;
    this.#nodes.links.add(this);
    this.#nodes.onLinkChange?.();
  }

  #onHello(hello: ApiVersionsResponse, call: SendRequest): Promise<void> | undefined {
    this.#hello = hello;
    this.#clusterId = hello.clusterId;
    // The client follows a redirect only in `#verify`, which also returns the nodes of the successor.
    const isFollowed = hello.successorId && hello.clusterId === this.#nodes.clusterId;
    if (hello.clusterId !== null && !isFollowed) this.#rejectFor(this.#nodes.identify(this.url, hello));
    const isUnknown = hello.clusterId === null && this.#options.login && !this.#nodes.isBootstrap(this.url);
    return isUnknown ? this.#expectCluster(hello, call) : undefined;
  }

  /** Keeps the credentials from an old node of another cluster. It does not name its cluster, but compares it (KIP-1242). */
  async #expectCluster(
    { nodeId = -1, catalogueVersion }: ApiVersionsResponse,
    call: SendRequest,
  ): Promise<void> {
    const client = this.#client;
    const { clusterId = null } = this.#nodes;
    const request = {
      clientSoftwareName: null,
      clientSoftwareVersion: null,
      catalogueVersion,
      clusterId,
      nodeId,
    };
    const response = await call(ApiVersions, request).catch(() => undefined);
    if (client !== this.#client || !this.#nodes.links.has(this) || response?.errorCode === ERROR_CODE.NONE)
      return;
    const problem = `${this.url} has not confirmed that it belongs to the cluster ${clusterId}`;
    if (response) this.#nodes.noteWrongNode(this.url, problem);
    this.reset(problem);
  }

  #onAuthenticated(call: SendRequest): Promise<void> | undefined {
    if (this.#hello?.clusterId === null || this.#hello?.successorId) return this.#verify(call);
    // The other nodes must be known before this one fails. The queued requests follow at once, so it costs no round trip.
    if (this.#metadataRequests === 0 && !this.#nodes.isReady)
      this.#learnFrom(call(Metadata, watching(NO_TOPICS))).catch(() => {});
    return undefined;
  }

  /** Completes the handshake of a node that redirects, or that is too old to name its cluster in ApiVersions. */
  async #verify(call: SendRequest): Promise<void> {
    const client = this.#client;
    const hello = this.#hello;
    try {
      const response = await call(Metadata, NO_TOPICS);
      if (client !== this.#client) return;
      if (response.clusterId) this.#learn(response);
      else this.#rejectFor(this.#nodes.identify(this.url, {}));
    } catch (error) {
      // At a bootstrap address, the queued requests get their own denials.
      const isDenied =
        error instanceof KafkaError && !isRetriable(error) && this.#nodes.isBootstrap(this.url);
      if (!isDenied && this.#hello === hello && this.#nodes.links.has(this)) {
        this.#nodes.noteUnreachable(this.url, (error as Error).message);
        this.reset((error as Error).message);
      }
    }
  }

  #onOpen(nodeId: number): void {
    const { url, clock, onOpen } = this.#options;
    const client = this.#client;
    this.#nodes.noteOpen(url, nodeId, clock.monotonicMs() - this.#startedAtMs);
    for (const wanted of this.#wantedIds) if (this.#rejectUnless(wanted)) return;
    if (client !== this.#client) return;
    this.#wantedIds.clear();
    this.isOpen = true;
    onOpen?.(nodeId);
    this.#recheckLater(nodeId, 1);
  }

  async #learnFrom(pending: Promise<MetadataResponse>): Promise<MetadataResponse> {
    const client = this.#client;
    const nodes = this.#nodes;
    const known = nodes.clusterId;
    this.#metadataRequests++;
    try {
      const response = await pending;
      // A response that was overtaken by a change of the cluster must not undo that change.
      const isOvertaken = known && known !== nodes.clusterId && response.clusterId !== nodes.clusterId;
      if (isOvertaken) throw new KafkaError('BROKER_NOT_AVAILABLE', 'the cluster was replaced');
      const error = client.connected ? this.#learn(response) : nodes.learn(this.url, response);
      if (error) throw error;
      return response;
    } catch (error) {
      if (!(error instanceof RpcError)) nodes.onLinkChange?.(error as Error);
      throw error;
    } finally {
      this.#metadataRequests--;
    }
  }

  #learn(response: MetadataResponse): KafkaError | undefined {
    const client = this.#client;
    const error = this.#nodes.learn(this.url, response, this.#clusterId);
    this.#rejectFor(error);
    if (client !== this.#client) return error;
    if (!isRedirect(response)) this.#clusterId = response.clusterId;
    this.isReady = response.controllerId !== -1;
    const problem = isRedirect(response)
      ? 'redirects to another cluster'
      : 'cannot reach a majority of the nodes';
    this.#nodes.onLinkChange?.(
      this.isReady ? undefined : new KafkaError('BROKER_NOT_AVAILABLE', `${this.url} ${problem}`),
    );
    return undefined;
  }

  #rejectFor(error: KafkaError | undefined): void {
    if (!error) return;
    this.#rejected = { client: this.#client, error };
    this.reset(error.message);
  }

  /**
   * Replaces a connection that has reached the wrong node, as when nodes restart with each other's IP addresses. The
   * calls on that connection fail. A request that any node can serve is exempt, because only new metadata can show
   * that the node has moved.
   * @returns the reason, if it has replaced the connection
   */
  #rejectUnless(wanted = -1): string | undefined {
    const found = this.#hello?.nodeId ?? -1;
    if (found < 0 || wanted < 0 || found === wanted) return undefined;
    const reason = `${this.url} belongs to node ${found}, not node ${wanted}`;
    this.#options.dialer.expire?.(this.url);
    this.reset(reason);
    return reason;
  }

  /** While this link bypasses an advertised address, tries that address now and then. The directory acts on a success. */
  #recheckLater(nodeId: number, attempt: number): void {
    const url = this.#nodes.bypassedBy(this.url, nodeId);
    if (!url) return;
    this.#recheck = this.#options.timers.set(backoffMs(attempt, RECHECK_MS, RECHECK_MS_MAX), async () => {
      const link = new RpcLink({ ...this.#options, url, onDisconnected: () => {} });
      this.#recheckLink = link;
      await link.send(Metadata, NO_TOPICS, { timeoutMs: RECHECK_TIMEOUT_MS }).catch(() => {});
      link.close();
      if (this.#recheckLink === link) this.#recheckLater(nodeId, attempt + 1);
    });
  }

  #onClose({ code, message }: CloseReason, wasOpen: boolean): void {
    const { step } = this.#client;
    // A node that has sent its id is reachable, even if authentication has failed since.
    if (!wasOpen && (code === 'timeout' || !this.#hello))
      this.#nodes.noteUnreachable(this.url, message, code === 'timeout' ? step : undefined);
    this.#onDisconnected(message);
  }

  #onDisconnected(reason: string): void {
    const error = new KafkaError(
      'NETWORK_EXCEPTION',
      reason.includes(this.url) ? reason : `no connection to ${this.url}: ${reason}`,
    );
    this.#leave();
    this.#options.onDisconnected(reason);
    this.#streams.onDisconnected(error);
    this.#nodes.onLinkChange?.(error);
  }

  #leave(): void {
    this.isOpen = false;
    this.isReady = false;
    this.#wantedIds.clear();
    this.#nodes.links.delete(this);
    if (this.#recheck) this.#options.timers.clear(this.#recheck);
    this.#recheckLink?.close();
    this.#recheck = undefined;
    this.#recheckLink = undefined;
  }

  #translate(error: unknown, client: RpcClient): unknown {
    if (!(error instanceof RpcError)) return error;
    const { code, message, maybeExecuted } = error;
    const options = { cause: error };
    if (code === 'unsupported-version') return new KafkaError('UNSUPPORTED_VERSION', message, options);
    if (maybeExecuted && error.reason?.isOverLimit) return new ResponseLimitError(this.#options, error);
    if (!maybeExecuted)
      return new KafkaError(
        this.#rejected?.client === client ? this.#rejected.error.code : 'BROKER_NOT_AVAILABLE',
        message,
        options,
      );
    return new KafkaError(code === 'timeout' ? 'REQUEST_TIMED_OUT' : 'NETWORK_EXCEPTION', message, options);
  }
}
