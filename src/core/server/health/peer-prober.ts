/**
 * Probes the other brokers, because a heartbeat shows only that a node can send a small message to the controller.
 * The results travel in this broker's heartbeats, and `cluster/controller/brokers/diagnosis.ts` compares them.
 */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { Clock, Logger, Sample, Timer, Timers } from '../../platform/ports.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import type { HealthReport } from '../../protocol/messages/broker-heartbeat.ts';
import { SERVER_METRICS } from '../metrics.ts';
import type { NodeService } from '../node-service.ts';
import type { Peers, ProbeFailure } from '../peers/peers.ts';
import { TimerDelays } from './timer-delays.ts';

export interface PeerProberOptions {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly peers: Pick<Peers, 'probe' | 'tryConnect'>;
  /** Operators raise the session timeout on slow networks, so the timeout of a probe follows it. */
  readonly sessionTimeoutMs: number;
  image(): MetadataImage;
}

interface Peer {
  isProbing: boolean;
  rounds: number;
  /** The last time at which a probe passed in either direction. */
  heardMs: number;
  /** The last time at which this node's own probe passed. */
  reachedMs: number;
  failure?: (Failure & { readonly sinceMs: number; isLogged: boolean }) | undefined;
  /** The peer's last response stated that it cannot reach this node. */
  missesThisNode: boolean;
}

interface Failure {
  readonly step: ProbeFailure['step'] | 'large packets' | 'new connections';
  readonly message: string;
}

const INTERVAL_MS = 1_000;
const TIMEOUT_MS_MIN = 1_800;
/** Exceeds a jumbo frame, so that a link that drops packets above any size drops a part of the probe. */
const PADDING = new Uint8Array(9_216);
const NO_PADDING = new Uint8Array(0);
/** A stateful firewall lets open connections pass, so one round in this many also opens a new one. */
const ROUNDS_PER_CONNECT = 3;
/** In a large cluster, a broker probes only this many on each side of it in the order of the ids. */
const NEIGHBORS = 2;

export class PeerProber implements NodeService {
  /** The probes' timer doubles as the sample, so that an idle node does not wake up for it. */
  readonly timerDelays: TimerDelays;
  readonly #options: PeerProberOptions & { readonly timeoutMs: number };
  readonly #peers = new Map<number, Peer>();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: PeerProberOptions) {
    this.#options = { ...options, timeoutMs: Math.max(TIMEOUT_MS_MIN, options.sessionTimeoutMs) };
    this.timerDelays = new TimerDelays(options.clock);
  }

  start(): void {
    this.timerDelays.onSet(INTERVAL_MS);
    this.#timer = this.#options.timers.set(INTERVAL_MS, () => {
      this.timerDelays.onFired();
      this.start();
      this.#probeAll();
    });
  }

  close(): void {
    this.#isClosed = true;
    if (this.#timer) this.#options.timers.clear(this.#timer);
  }

  /** Handles a peer's probe. Returns true if this node cannot reach that peer. */
  onProbe(id: number): boolean {
    if (!this.#options.image().brokers.has(id)) return false;
    const peer = this.#peer(id);
    peer.heardMs = this.#options.clock.monotonicMs();
    return peer.failure?.isLogged === true;
  }

  /** The peers that this node cannot reach, except those that are simply down. */
  unreachable(): HealthReport['unreachable'] {
    return [...this.#peers].flatMap(([brokerId, peer]) =>
      peer.failure && this.#isAlive(brokerId, peer) ? [{ brokerId, step: peer.failure.step }] : [],
    );
  }

  /** The peers that the controller has fenced, although this node's last probe reached them. */
  fencedButAlive(): number[] {
    const { image, clock } = this.#options;
    const sinceMs = clock.monotonicMs() - 1.5 * INTERVAL_MS;
    return [...this.#peers].flatMap(([id, { failure, reachedMs }]) =>
      !failure && reachedMs > sinceMs && image().broker(id)?.fenced ? [id] : [],
    );
  }

  /** The peers that have stated that they cannot reach this node. */
  unreachedBy(): number[] {
    return [...this.#peers].flatMap(([id, { missesThisNode }]) => (missesThisNode ? [id] : []));
  }

  sample(sample: Sample): void {
    for (const { brokerId, step } of this.unreachable())
      sample(SERVER_METRICS.peerUnreachable, 1, String(brokerId), step);
  }

  #isAlive(id: number, { heardMs, failure }: Peer): boolean {
    const { image, clock, timeoutMs } = this.#options;
    if (image().broker(id)?.fenced === false) return true;
    const silentMs = clock.monotonicMs() - heardMs;
    return heardMs > (failure?.sinceMs ?? 0) && silentMs < 2 * (timeoutMs + INTERVAL_MS);
  }

  #peer(id: number): Peer {
    const peer = this.#peers.get(id) ?? {
      isProbing: false,
      rounds: 0,
      heardMs: -1,
      reachedMs: Number.NEGATIVE_INFINITY,
      missesThisNode: false,
    };
    this.#peers.set(id, peer);
    return peer;
  }

  #probeAll(): void {
    const { image, nodeId } = this.#options;
    if (image().featureLevel < FEATURE_LEVEL.degradedBrokers) return;
    const alive = image()
      .sortedBrokers()
      .map(({ id }) => id)
      .filter((id) => id !== nodeId && this.#isAlive(id, this.#peer(id)));
    const ring = [...alive.filter((id) => id > nodeId), ...alive.filter((id) => id < nodeId)];
    const targets = new Set([...ring.slice(0, NEIGHBORS), ...ring.slice(-NEIGHBORS)]);
    for (const [id, peer] of this.#peers) {
      if (peer.isProbing) continue;
      if (targets.has(id)) void this.#probe(id, peer);
      else Object.assign(peer, { failure: undefined, missesThisNode: false });
    }
  }

  async #probe(id: number, peer: Peer): Promise<void> {
    peer.isProbing = true;
    let failure = await this.#send(id, peer, PADDING);
    if (failure?.step === 'response') {
      this.#record(id, peer, peer.failure ?? failure);
      // The failure has closed the connection, so this also recovers from a half-open one.
      failure = await this.#send(id, peer, NO_PADDING);
      if (!failure) {
        const again = await this.#send(id, peer, PADDING);
        failure = again && { step: 'large packets', message: 'small messages pass, but large ones do not' };
      }
    } else if (!failure && (++peer.rounds % ROUNDS_PER_CONNECT === 0 || peer.failure)) {
      const message = await this.#options.peers.tryConnect(id, this.#options.timeoutMs);
      if (message !== undefined) failure = { step: 'new connections', message };
    }
    this.#record(id, peer, failure);
    peer.isProbing = false;
  }

  async #send(id: number, peer: Peer, padding: Uint8Array): Promise<Failure | undefined> {
    const { peers, nodeId: brokerId, timeoutMs, clock, logger } = this.#options;
    const result = await peers.probe(id, { brokerId, padding }, timeoutMs);
    const missesThisNode = 'isUnreachable' in result && result.isUnreachable;
    if (missesThisNode && !peer.missesThisNode)
      logger.warn({ peerId: id }, 'A peer cannot reach this node; check its firewall and its address');
    peer.missesThisNode = missesThisNode;
    if ('step' in result) return result;
    peer.heardMs = peer.reachedMs = clock.monotonicMs();
    return undefined;
  }

  #record(id: number, peer: Peer, failure: Failure | undefined): void {
    const { clock, logger, timeoutMs } = this.#options;
    if (this.#isClosed) return;
    const { sinceMs = clock.monotonicMs(), isLogged = false } = peer.failure ?? {};
    peer.failure = failure && { step: failure.step, message: failure.message, sinceMs, isLogged };
    if (!peer.failure) {
      if (isLogged) logger.info({ peerId: id }, 'Can reach a peer again');
    } else if (!isLogged && clock.monotonicMs() - sinceMs >= timeoutMs && this.#isAlive(id, peer)) {
      peer.failure.isLogged = true;
      const { step, message: error } = peer.failure;
      logger.warn({ peerId: id, step, error }, 'Cannot reach a peer');
    }
  }
}
