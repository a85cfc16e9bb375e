import { silentMeter } from '../../platform/metrics/silent-meter.ts';
import type { Counter, Platform } from '../../platform/ports.ts';
import { RAFT_METRICS } from './metrics.ts';

/** The maximum number of distinct rejections that are logged. */
const LOGGED_MAX = 100;

/** How long a request from another cluster keeps this node from being ready. A leader sends several per second. */
const CLAIM_MS = 10_000;

type Reason = 'other_cluster' | 'too_old' | 'twin';
type Ports = Pick<Platform, 'clock' | 'logger' | 'meter'>;

/** Counts rejected requests, and logs each peer only once, because a misconfigured peer retries many times per second. */
export class RejectedPeers {
  readonly #platform: Ports;
  readonly #counters: Record<Reason, Counter>;
  readonly #logged = new Set<string>();
  #claim: { readonly clusterId: string; readonly atMs: number } | undefined;

  constructor(platform: Ports) {
    this.#platform = platform;
    const counter = (reason: Reason) =>
      (platform.meter ?? silentMeter).counter(RAFT_METRICS.rejectedPeers, reason);
    this.#counters = {
      other_cluster: counter('other_cluster'),
      too_old: counter('too_old'),
      twin: counter('twin'),
    };
  }

  /** What this node waits for while another cluster counts it as a member. See `claimedBy`. */
  get secondCluster(): string | undefined {
    const claim = this.#claim;
    if (!claim || this.#platform.clock.monotonicMs() >= claim.atMs + CLAIM_MS) return undefined;
    return (
      `an operator: it runs a cluster of its own, but cluster ${claim.clusterId} counts it as a member. To rejoin ` +
      'that cluster, stop this node, move its data directory away, list all voters in "voters", and unset "bootstrapAlone"'
    );
  }

  /**
   * Records that another cluster has addressed this node by its id, although the node is the only voter of its own
   * cluster. The node has most likely started with an empty disk and an outdated `voters` config.
   */
  claimedBy(foreignClusterId: string, clusterId: string | undefined): void {
    this.#claim = { clusterId: foreignClusterId, atMs: this.#platform.clock.monotonicMs() };
    if (!this.#isNew(`claim ${foreignClusterId}`)) return;
    this.#platform.logger.error(
      { clusterId, foreignClusterId, configKey: 'voters', waitingFor: this.secondCluster },
      'This node has created a second cluster: another cluster counts it as a member, and does not get what clients write here',
    );
  }

  foreign(clusterId: string | undefined, foreignClusterId: string): void {
    const fields = { clusterId, foreignClusterId };
    this.#reject('other_cluster', foreignClusterId, fields, 'Rejected a node from another cluster');
  }

  tooOld(peerId: number, catalogueVersion: number, catalogueLevel: number): void {
    const fields = { peerId, catalogueVersion, catalogueLevel };
    const message = 'Rejected a node whose protocol version is below the feature level';
    this.#reject('too_old', `${peerId} ${catalogueVersion}`, fields, message);
  }

  twin(peerId: number, incarnationId: string): void {
    const message = 'Rejected a second process of a node, which runs on a copy of its data directory';
    this.#reject('twin', incarnationId, { peerId }, message);
  }

  #reject(reason: Reason, key: string, fields: object, message: string): void {
    this.#counters[reason].add();
    if (this.#isNew(key)) this.#platform.logger.warn(fields, message);
  }

  #isNew(key: string): boolean {
    if (this.#logged.has(key) || this.#logged.size >= LOGGED_MAX) return false;
    this.#logged.add(key);
    return true;
  }
}
