/**
 * Decides when a broker becomes degraded, and when it has recovered. A degraded broker is alive, but leads no
 * partition that another replica can lead, and is in an ISR only where `min.insync.replicas` requires it
 * (`partition-change.ts`). These rules serve liveness only: epochs keep a wrong decision safe.
 */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import type { HealthReport } from '../../../protocol/messages/broker-heartbeat.ts';
import type { BrokerImage, MetadataImage } from '../../metadata/image.ts';
import type { Degradation } from '../../metadata/sections/brokers.ts';
import type { ControllerConfig } from '../config.ts';
import { Draft } from '../draft.ts';
import { leaveDegraded } from '../partitions/partitions.ts';
import { diagnose, hasSlowSyncs } from './diagnosis.ts';
import type { BrokerSessions } from './sessions.ts';

interface History {
  report?: { readonly brokerEpoch: number; readonly health: HealthReport } | undefined;
  /** The current symptom, and the time since which the broker has had one or another. */
  symptom?: { readonly cause: Degradation['cause']; readonly sinceMs: number } | undefined;
  /** The current cause or, for a network fault, its description, which becomes more precise as more probes fail. */
  description?: { readonly key: string | undefined; readonly sinceMs: number } | undefined;
  /** The last time at which the broker was fenced or had a symptom. */
  unwellMs: number;
  /** How long a degraded broker must be well before it counts as recovered. */
  holdMs: number;
  recoveredMs: number;
  /** The recent times at which only this broker's session expired. */
  expiriesMs: number[];
}

/**
 * How long a symptom must last. A probe has already waited for its timeout, and the disks of the other brokers need
 * time to show that they are as slow. Disks that fill up together are marked together, so that their leaders stay.
 */
const CONFIRM_MS: Readonly<Record<Degradation['cause'], number>> = {
  network: 1_800,
  'slow-disk': 3_000,
  'full-disk': 1_000,
  lagging: 4_000,
  unstable: 0,
};
const SWEEP_MS = 1_000;
const DESCRIBE_AGAIN_MS = 5_000;
/** The hold doubles with each relapse, so that an intermittent fault cannot move leaders back and forth. */
const HOLD_MS_MIN = 10_000;
const HOLD_MS_MAX = 60_000;
const RELAPSE_MS = 300_000;
/** A broker is unstable once its session has expired this often within `UNSTABLE_WINDOW_MS`. */
const UNSTABLE_EXPIRIES = 3;
const UNSTABLE_WINDOW_MS = 60_000;
/** The intervals at which all disks are made to sync while one is suspected, and while it is degraded. */
const COMPARE_SUSPECT_MS = 300;
const COMPARE_DEGRADED_MS = 1_000;

const NEVER = Number.NEGATIVE_INFINITY;

export class DegradedBrokers {
  readonly #sessions: BrokerSessions;
  readonly #config: ControllerConfig;
  readonly #histories = new Map<number, History>();
  #comparedMs = NEVER;
  #sweptMs = NEVER;

  constructor(sessions: BrokerSessions, config: ControllerConfig) {
    this.#sessions = sessions;
    this.#config = config;
  }

  onReport({ id, epoch }: BrokerImage, health: HealthReport): void {
    this.#history(id).report = { brokerEpoch: epoch, health };
  }

  /** Counts the expiry of sessions. If several brokers are affected, none of them is to blame. */
  onExpired(ids: readonly number[]): void {
    const { nowMs } = this.#sessions;
    for (const [id, history] of this.#histories) if (ids.length > 1 || id !== ids[0]) history.expiriesMs = [];
    if (ids.length !== 1) return;
    const history = this.#history(ids[0] as number);
    history.expiriesMs = [...history.expiriesMs, nowMs].slice(-UNSTABLE_EXPIRIES);
  }

  /** Returns the changes that are due. Call it at every tick. */
  review(image: MetadataImage): Draft {
    const draft = new Draft(image);
    if (image.featureLevel < FEATURE_LEVEL.degradedBrokers) return draft;
    const { nowMs } = this.#sessions;
    const reports = this.#reports(image);
    const { nodeId, slowSyncMsMin } = this.#config;
    // Blaming a broker that is already out costs nothing, and blaming the controller costs an election.
    const rankOf = (id: number) => (image.isDegraded(id) || !image.isActive(id) ? 1 : -Number(id === nodeId));
    const expired = image
      .sortedBrokers()
      .filter((each) => !each.inControlledShutdown && !this.#sessions.isLive(each.id));
    const symptoms = diagnose({
      reports,
      silent: new Set(expired.map(({ id }) => id)),
      slowSyncMsMin,
      rankOf,
    });
    const recovering: BrokerImage[] = [];
    const confirmed = new Set<number | 'full-disk'>();
    for (const broker of image.sortedBrokers()) {
      const history = this.#history(broker.id);
      const found = symptoms.get(broker.id) ?? instabilityOf(broker, history, nowMs);
      const { sinceMs = nowMs } = history.symptom ?? {};
      history.symptom = found && { cause: found.cause, sinceMs };
      if (found || !reports.has(broker.id)) history.unwellMs = nowMs;
      else if (broker.degradation) recovering.push(broker);
      if (found) symptoms.set(broker.id, found);
      if (found && nowMs - sinceMs >= CONFIRM_MS[found.cause])
        confirmed.add(found.cause === 'full-disk' ? found.cause : broker.id);
    }
    for (const broker of image.sortedBrokers()) {
      const found = symptoms.get(broker.id);
      const isFull = found?.cause === 'full-disk';
      // Producers must learn of a full disk at once, whatever else is wrong with the broker.
      const isNew = isFull ? broker.degradation?.cause !== 'full-disk' : !broker.degradation;
      if (found && isNew && confirmed.has(isFull ? 'full-disk' : broker.id))
        this.#degrade(draft, broker, found);
      else this.#describeAgain(draft, broker, found);
    }
    // A broker that only waits out its hold is a better replica than one that has just failed.
    const isNeeded = image
      .sortedBrokers()
      .some(({ id }) => draft.image.isDegraded(id) && !image.isDegraded(id));
    for (const broker of recovering) {
      const { unwellMs, holdMs } = this.#history(broker.id);
      if (isNeeded || broker.degradation?.cause === 'full-disk' || nowMs - unwellMs >= holdMs)
        this.#recover(draft, broker);
    }
    // The sweep repeats, because a degraded leader may have gained a successor.
    const isSweepDue =
      nowMs - this.#sweptMs >= SWEEP_MS && image.sortedBrokers().some(({ degradation }) => degradation);
    if (draft.records.length > 0 || isSweepDue) {
      this.#sweptMs = nowMs;
      leaveDegraded(draft);
    }
    return draft;
  }

  /**
   * True if an empty entry should be appended now. Every node syncs it, so that disks can be compared although some
   * partitions are idle, or stalled by the slow disk.
   */
  isComparisonDue(image: MetadataImage): boolean {
    const { nowMs } = this.#sessions;
    let intervalMs = Number.POSITIVE_INFINITY;
    for (const [id, report] of this.#reports(image)) {
      if (image.broker(id)?.degradation?.cause === 'slow-disk')
        intervalMs = Math.min(intervalMs, COMPARE_DEGRADED_MS);
      else if (this.#history(id).symptom?.cause === 'slow-disk' || this.#lacksWitnesses(image, report))
        intervalMs = COMPARE_SUSPECT_MS;
    }
    if (nowMs - this.#comparedMs < intervalMs || intervalMs === Number.POSITIVE_INFINITY) return false;
    this.#comparedMs = nowMs;
    return true;
  }

  #lacksWitnesses(image: MetadataImage, report: HealthReport): boolean {
    if (!hasSlowSyncs(report, this.#config.slowSyncMsMin)) return false;
    return [...this.#reports(image).values()].some(({ syncMs }) => syncMs < 0);
  }

  #reports(image: MetadataImage): Map<number, HealthReport> {
    const reports = new Map<number, HealthReport>();
    for (const [id, { report }] of this.#histories) {
      const isCurrent = report && report.brokerEpoch === image.broker(id)?.epoch;
      if (isCurrent && image.isActive(id) && this.#sessions.isLive(id)) reports.set(id, report.health);
    }
    return reports;
  }

  #degrade(draft: Draft, broker: BrokerImage, { cause, reason }: Degradation): void {
    const { id: brokerId, epoch: brokerEpoch } = broker;
    const history = this.#history(brokerId);
    const isRelapse = this.#sessions.nowMs - history.recoveredMs < RELAPSE_MS;
    if (!broker.degradation)
      history.holdMs = isRelapse ? Math.min(2 * history.holdMs, HOLD_MS_MAX) : HOLD_MS_MIN;
    draft.push({ type: 'BrokerDegradation', brokerId, brokerEpoch, cause, reason });
    draft.note({ brokerId, cause, reason }, 'A broker is degraded; moving its work to other brokers', 'warn');
  }

  #describeAgain(draft: Draft, broker: BrokerImage, found: Degradation | undefined): void {
    const { id: brokerId, epoch: brokerEpoch, degradation } = broker;
    const { nowMs } = this.#sessions;
    const history = this.#history(brokerId);
    // The figures of a slow disk change all the time.
    const keyOf = (each: Degradation | undefined) => (each?.cause === 'network' ? each.reason : each?.cause);
    const key = keyOf(found);
    if (key !== history.description?.key) history.description = { key, sinceMs: nowMs };
    if (!found || !degradation || key === keyOf(degradation)) return;
    if (nowMs - (history.description?.sinceMs ?? nowMs) >= DESCRIBE_AGAIN_MS)
      draft.push({ type: 'BrokerDegradation', brokerId, brokerEpoch, ...found });
  }

  #recover(draft: Draft, { id: brokerId, epoch: brokerEpoch, degradation }: BrokerImage): void {
    if (degradation?.cause !== 'full-disk') this.#history(brokerId).recoveredMs = this.#sessions.nowMs;
    draft.push({ type: 'BrokerDegradation', brokerId, brokerEpoch, cause: null, reason: '' });
    draft.note({ brokerId, cause: degradation?.cause }, 'A broker has recovered');
  }

  #history(id: number): History {
    const { nowMs: unwellMs } = this.#sessions;
    const history = this.#histories.get(id) ?? {
      unwellMs,
      holdMs: HOLD_MS_MIN,
      recoveredMs: NEVER,
      expiriesMs: [],
    };
    this.#histories.set(id, history);
    return history;
  }
}

/** A broker that keeps missing heartbeats would otherwise regain its partitions between two outages. */
function instabilityOf(broker: BrokerImage, { expiriesMs }: History, nowMs: number): Degradation | undefined {
  const count = expiriesMs.filter((atMs) => nowMs - atMs < UNSTABLE_WINDOW_MS).length;
  if (!broker.fenced || broker.degradation || count < UNSTABLE_EXPIRIES) return undefined;
  const reason = `Node ${broker.id} stopped sending heartbeats ${count} times within a minute.`;
  return { cause: 'unstable', reason };
}
