/** Validates the options of a client, and builds the connections and metadata that all its parts share. */

import { withEdition } from '../platform/editions.ts';
import { consoleLogger } from '../platform/logging/console-logger.ts';
import type { Clock, Dialer, Digests, Isolate, Logger, Random, Timers } from '../platform/ports.ts';
import { type CodecLoader, setCodecLoader } from '../protocol/codecs/compression.ts';
import type { ClientAuthenticator } from '../transport/rpc/sasl-client.ts';
import { OpenParts } from './closing.ts';
import { CLUSTER_DEFAULTS, Cluster } from './cluster/cluster.ts';
import { NodeDirectory } from './cluster/node-directory.ts';
import { type ClientRuntime, silentLogger } from './cluster/rpc.ts';
import { RpcLink, type RpcLinkOptions } from './cluster/rpc-link.ts';
import { ClientError, closedError } from './errors.ts';
import { jsonOptions } from './json-options.ts';
import { OTHER_OPTIONS } from './kafkajs-hints.ts';
import { limitRules, withLimits } from './limits.ts';
import { loginOf } from './login.ts';
import {
  check,
  checkedLater,
  editionRule,
  knownOptions,
  ofType,
  type Rules,
  unknownOptions,
} from './option-rules.ts';
import { addressesOf, type ClientOptions, type OdradekOptions } from './options.ts';
import type { RunningTime } from './running-time.ts';
import { TokenSource } from './token-source.ts';

/** The services that the client needs from its platform, which is Node.js or a browser. */
export interface ClientPorts {
  /** Opens WebSocket connections. */
  readonly dialer: Dialer;
  /** Provides wall-clock and monotonic time. */
  readonly clock: Clock;
  /** Schedules timeouts and retries. */
  readonly timers: Timers;
  /**
   * True if timers fire late only when the event loop is blocked, so that timeouts can exclude the blocked
   * time. False in browsers, which throttle the timers of hidden pages.
   */
  readonly hasPunctualTimers?: boolean;
  /** @internal Replaces `clock` and `timers` for timeouts, if `hasPunctualTimers` is set. */
  readonly runningTime?: RunningTime | undefined;
  /** @internal Replaces the name by which the client introduces its software to the nodes. */
  readonly softwareName?: string | undefined;
  /** @internal Replaces the option `sasl` on the connections to one address. */
  readonly loginFor?: ((url: string) => ClientAuthenticator) | undefined;
  /** @internal Set by a test cluster. */
  readonly onClusterDeleted?: ClientRuntime['onClusterDeleted'];
  /** @internal Set by a test cluster and by the simulator. */
  readonly stateDirectory?: ClientRuntime['stateDirectory'];
  /** The source of random numbers and bytes. */
  readonly random: Random;
  /** Receives log messages. Without it, only warnings are printed, to the console. */
  readonly logger?: Logger;
  /** Native hash functions for SCRAM. The default is a much slower JavaScript implementation. */
  readonly digests?: Digests;
  /** Loads the compression codecs. Without it, only uncompressed batches can be written and read. */
  readonly codecs?: CodecLoader;
  /** Calls a listener whenever the device regains a network, until the returned function is called. */
  readonly onOnline?: (listener: () => void) => () => void;
  /** @internal Set in browsers. */
  readonly onPageState?: ClientRuntime['onPageState'];
  /** Captures the async context of `queue.work()`, in a copy of which each job and each listener starts. */
  readonly captureContext?: () => Isolate;
}

const TIMEOUT_MS_MAX = 2 ** 31 - 1;
const LINK_DEFAULTS = { connectTimeoutMs: 2_000, responseBytesMax: 134_217_728 };

const CLIENT_RULES: Rules<OdradekOptions> = {
  ...limitRules(CLUSTER_DEFAULTS),
  ...limitRules(LINK_DEFAULTS),
  bootstrap: checkedLater,
  clientId: checkedLater,
  logger: checkedLater,
  sasl: checkedLater,
  oneAddress: checkedLater,
  tracing: checkedLater,
  json: jsonOptions,
  edition: editionRule,
  allJobs: ofType('boolean'),
  clusterId: ofType('string'),
};

/** What a part needs to open connections of its own, beside those of the `Cluster`. */
interface LinkRuntime
  extends Omit<RpcLinkOptions, 'url' | 'onDisconnected'>,
    Pick<ClientRuntime, 'random' | 'warnings' | 'json' | 'edition'> {
  readonly bootstrap: readonly string[];
  readonly oneAddress: boolean;
  readonly nodes: NodeDirectory;
  readonly requestTimeoutMs: number;
}

/** @internal `CoreClient` and its subclass share this object, so that neither needs a property that users would see. */
export class ClientContext {
  readonly cluster: Cluster;
  readonly open = new OpenParts();
  readonly linkRuntime: LinkRuntime;
  readonly runningTime: RunningTime | undefined;
  readonly tokens: TokenSource | undefined;

  /** @throws ClientError `INVALID_CONFIG` if an option is invalid */
  constructor(options: ClientOptions, ports: ClientPorts) {
    const problems = unknownOptions('client', CLIENT_RULES, options ?? {}, OTHER_OPTIONS.client);
    const bootstrap = addressesOf(options?.bootstrap, problems);
    const { random, logger = silentLogger, codecs } = ports;
    const realTime = { clock: ports.clock, timers: ports.timers };
    this.runningTime = ports.runningTime;
    const { clock, timers } = this.runningTime ?? realTime;
    const dialer = this.runningTime ? withoutTimeout(ports.dialer) : ports.dialer;
    const warnings = ports.logger ?? consoleLogger;
    if (codecs !== undefined) setCodecLoader(codecs);
    const { clientId = 'odradek-client', tracing, edition } = options;
    check('client', knownOptions(CLIENT_RULES), options);
    const json = withEdition(edition, 'json', options.json);
    if (tracing !== undefined && !tracing?.forClient)
      throw new ClientError('INVALID_CONFIG', 'client: tracing must be openTelemetry() from odradek/otel');
    const link = withLimits('client', LINK_DEFAULTS, options);
    const login = loginOf(options.sasl, { ...ports, warnings });
    if (login instanceof TokenSource) this.tokens = login;
    const { oneAddress = false } = options;
    if (oneAddress && bootstrap.length > 1)
      throw new ClientError('INVALID_CONFIG', 'client: with oneAddress, bootstrap must be a single address');
    const nodes = new NodeDirectory(
      bootstrap,
      { clock, random, warnings, dialer, oneAddress },
      options.clusterId,
    );
    const openLink: ClientRuntime['openLink'] = (url, onDisconnected, mayIdle, directory) =>
      new RpcLink({
        nodes: directory,
        dialer,
        timers,
        clock,
        authenticationClock: realTime.clock,
        url,
        clientId,
        softwareName: ports.softwareName,
        login: ports.loginFor?.(url) ?? login,
        onDisconnected,
        mayIdle,
        ...link,
      });
    const limits = withLimits('client', CLUSTER_DEFAULTS, options);
    this.cluster = new Cluster(limits, {
      nodes,
      openLink,
      dialer,
      oneAddress,
      clock,
      timers,
      realTime,
      random,
      logger,
      warnings,
      json,
      edition,
      allJobs: withEdition(edition, 'queues', options).allJobs,
      captureContext: ports.captureContext,
      onClusterDeleted: ports.onClusterDeleted,
      stateDirectory: ports.stateDirectory,
      onPageState: ports.onPageState,
      tracer: tracing?.forClient(clientId),
    });
    this.linkRuntime = {
      // In older versions of V8, as in browsers, a leading spread gives each client's runtime its own hidden class.
      bootstrap,
      ...ports,
      ...link,
      nodes,
      oneAddress,
      clientId,
      login,
      warnings,
      json,
      edition,
      requestTimeoutMs: limits.requestTimeoutMs,
    };
    for (const problem of problems) this.cluster.warnOnce(problem);
  }

  /** @throws ClientError `CLOSED` */
  openCluster(): Cluster {
    if (this.cluster.closed) throw closedError('client');
    return this.cluster;
  }

  /** Returns the cluster for a new part, and warns of the part's unknown options. */
  clusterFor(what: keyof typeof OTHER_OPTIONS, rules: Rules, options: object): Cluster {
    const cluster = this.openCluster();
    for (const problem of unknownOptions(what, rules, options, OTHER_OPTIONS[what]))
      cluster.warnOnce(problem);
    return cluster;
  }
}

/**
 * Disables the WebSocket dialer's connect timeout. `RpcLink` enforces its own timeout, which excludes time
 * when the event loop is blocked.
 */
function withoutTimeout(dialer: Dialer): Dialer {
  const { silenceMsMax } = dialer;
  return {
    ...(silenceMsMax !== undefined && { silenceMsMax }),
    prefetch: (url) => dialer.prefetch?.(url),
    expire: (url) => dialer.expire?.(url),
    hasMonitoredSince: (wallMs) => dialer.hasMonitoredSince?.(wallMs) ?? false,
    connect: (url, options, handlers) =>
      dialer.connect(url, { ...options, connectTimeoutMs: TIMEOUT_MS_MAX }, handlers),
  };
}
