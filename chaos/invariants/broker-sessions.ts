import type { Api } from '../../src/core/protocol/api.ts';
import { ERROR_CODE } from '../../src/core/protocol/errors/errors.ts';
import {
  BrokerHeartbeat,
  type BrokerHeartbeatRequest,
} from '../../src/core/protocol/messages/broker-heartbeat.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode, SimCluster } from '../cluster/sim-cluster.ts';
import { LOG_MESSAGE } from '../log-messages.ts';
import type { SimLogLine } from '../sim/timeline.ts';
import type { Invariant } from './invariant.ts';
import type { RunningTime } from './running-time.ts';
import { InvariantViolation } from './violation.ts';

/** Lower and upper bounds on the time to fence a silent broker, as multiples of the session timeout. */
const SHARE_MIN = 0.8;
const SHARE_MAX = 4;
/** The previous controller may be fenced this early, because it was already silent before the election. */
const SUCCEEDED_MS = 200;
const CHECK_INTERVAL_MS = 200;

/** The state of one controller term. Times are measured in the process's running time. */
interface Leadership {
  readonly incarnation: number;
  readonly epoch: number;
  readonly sinceMs: number;
  /** The time of the last accepted heartbeat, by broker id and epoch. */
  readonly heardMs: Map<string, number>;
  /** The number of heartbeats in flight, by broker id and epoch. */
  readonly waiting: Map<string, number>;
  readonly fenced: Set<string>;
  lookedMs: number;
}

/**
 * Checks that a silent broker is fenced in bounded time, even by a controller that never had a heartbeat from
 * it (KAFKA-18138), and that no broker is fenced because the controller stalled (KAFKA-15019, KAFKA-19586).
 */
export class BrokerSessionsWatch implements Invariant {
  readonly #cluster: SimCluster;
  readonly #time: RunningTime;
  readonly #leaderships = new Map<number, Leadership>();

  /** @param guard Runs a check and defers its error, which the node's code might otherwise catch. */
  constructor(cluster: SimCluster, time: RunningTime, guard: (check: () => void) => void) {
    this.#cluster = cluster;
    this.#time = time;
    cluster.world.onLogLine.push((line) => {
      if (line.message === LOG_MESSAGE.brokerFenced) guard(() => this.#fenced(line));
    });
  }

  attach(member: ClusterNode, { controller }: OdradekNode): void {
    const handle = controller.handle.bind(controller);
    controller.handle = async <Request, Response>(
      api: Api<Request, Response>,
      request: Request,
      ...rest: []
    ): Promise<Response> => {
      if (api.key !== BrokerHeartbeat.key) return handle(api, request, ...rest);
      const { brokerId, brokerEpoch } = request as BrokerHeartbeatRequest;
      const leadership = this.#leaderships.get(member.id);
      const key = keyOf(brokerId, brokerEpoch);
      const count = (by: number) => leadership?.waiting.set(key, (leadership.waiting.get(key) ?? 0) + by);
      count(1);
      try {
        const response = await handle(api, request, ...rest);
        const isTaken = (response as { errorCode: number }).errorCode === ERROR_CODE.NONE;
        if (isTaken && this.#leaderships.get(member.id) === leadership) this.#hears(member, key);
        return response;
      } finally {
        count(-1);
      }
    };
  }

  check(member: ClusterNode, { raft, store, config }: OdradekNode): void {
    if (raft.role !== 'leader' || !raft.canPropose) return;
    const leadership = this.#leadershipOf(member, raft.epoch);
    const nowMs = this.#time.of(member);
    if (nowMs < leadership.lookedMs + CHECK_INTERVAL_MS) return;
    leadership.lookedMs = nowMs;
    const boundMs = config.limits.brokerSessionTimeoutMs * SHARE_MAX;
    for (const { id, epoch, fenced } of store.image.brokers.values()) {
      const key = keyOf(id, epoch);
      const heardMs = leadership.heardMs.get(key) ?? leadership.sinceMs;
      if (fenced || leadership.fenced.has(key) || nowMs - heardMs <= boundMs) continue;
      if ((leadership.waiting.get(key) ?? 0) > 0) continue;
      throw new InvariantViolation(
        'silent broker is not fenced',
        `broker ${id} was not heard by controller ${member.id} for ${Math.round(nowMs - heardMs)} ms`,
      );
    }
  }

  #leadershipOf(member: ClusterNode, epoch: number): Leadership {
    const { number: incarnation } = member.machine.incarnation;
    const known = this.#leaderships.get(member.id);
    if (known?.incarnation === incarnation && known.epoch === epoch) return known;
    const sinceMs = this.#time.of(member);
    const leadership: Leadership = {
      incarnation,
      epoch,
      sinceMs,
      lookedMs: sinceMs,
      heardMs: new Map(),
      waiting: new Map(),
      fenced: new Set(),
    };
    this.#leaderships.set(member.id, leadership);
    return leadership;
  }

  #hears(member: ClusterNode, key: string): void {
    const leadership = this.#leaderships.get(member.id);
    leadership?.heardMs.set(key, this.#time.of(member));
    leadership?.fenced.delete(key);
  }

  #fenced({ node: name, fields }: SimLogLine): void {
    const { brokerId, brokerEpoch, reason } = fields as {
      brokerId: number;
      brokerEpoch: number;
      reason: string;
    };
    const member = this.#cluster.nodes.find(({ machine }) => machine.name === name);
    const leadership = member && this.#leaderships.get(member.id);
    if (!member?.node || !leadership) return;
    const key = keyOf(brokerId, brokerEpoch);
    leadership.fenced.add(key);
    if (reason !== LOG_MESSAGE.sessionExpiredReason) return;
    const { raft, config } = member.node;
    const heardMs = leadership.heardMs.get(key);
    const silentMs = this.#time.of(member) - (heardMs ?? leadership.sinceMs);
    const isWaiting = (leadership.waiting.get(key) ?? 0) > 0;
    const wasLeader = heardMs === undefined && raft.lastLeader?.id === brokerId;
    const boundMs = wasLeader ? SUCCEEDED_MS : config.limits.brokerSessionTimeoutMs * SHARE_MIN;
    if (silentMs < boundMs || isWaiting)
      throw new InvariantViolation(
        'live broker fenced',
        `broker ${brokerId} by controller ${member.id}, ${Math.round(silentMs)} ms after it was heard`,
      );
  }
}

const keyOf = (brokerId: number, brokerEpoch: number): string => `${brokerId} ${brokerEpoch}`;
