/**
 * Compares the brokers' health reports, and names the brokers that are at fault. When one broker disagrees with the
 * others, it is the suspect. When all have the same symptom, none is. Pure: no I/O and no state.
 */

import type { HealthReport } from '../../../protocol/messages/broker-heartbeat.ts';
import type { Degradation } from '../../metadata/sections/brokers.ts';

export interface Evidence {
  /** The reports of the brokers that are unfenced and send heartbeats. */
  readonly reports: ReadonlyMap<number, HealthReport>;
  /** The brokers whose sessions have expired. */
  readonly silent: ReadonlySet<number>;
  readonly slowSyncMsMin: number;
  /** If only the link between two brokers fails, the one with the higher rank is blamed. */
  rankOf(brokerId: number): number;
}

/** A broker is compared with at least this many others. One other broker could itself be the faulty one. */
const WITNESSES_MIN = 2;
/** Healthy disks of one cluster differ by less than this factor. */
const SLOW_FACTOR = 4;
/** Where the other disks are this slow too, any replica can fall behind by chance. */
const ALL_SLOW_SYNC_MS = 100;

/** The steps at which probes fail. If peers report different ones, the first explains the most. */
const STEPS: readonly (readonly [step: string, text: string])[] = [
  ['large packets', 'large packets are lost'],
  ['TLS', 'the TLS handshake fails'],
  ['authentication', 'authentication fails'],
  ['lookup', 'the DNS lookup fails'],
  ['connect', 'connections fail'],
  ['new connections', 'new connections fail'],
];

/** If a broker has several symptoms, the most severe one is returned. */
export function diagnose(evidence: Evidence): Map<number, Degradation> {
  const rules = [laggingReplicas, slowDisks, fullDisks, lostHeartbeats, brokenNetworks];
  return new Map(rules.flatMap((rule) => [...rule(evidence)]));
}

/** Finds what probes and typical syncs do not show: a link with too little bandwidth, or a disk that stalls at times. */
function* laggingReplicas({ reports }: Evidence): Iterable<[number, Degradation]> {
  const [id, another] = new Set(
    [...reports.values()].flatMap(({ lagging }) => lagging.filter((id) => reports.has(id))),
  );
  if (id === undefined || another !== undefined) return;
  if ([...reports].some(([other, { syncMs }]) => other !== id && syncMs >= ALL_SLOW_SYNC_MS)) return;
  yield [
    id,
    { cause: 'lagging', reason: `Node ${id}'s replicas fall behind by seconds; the others keep up.` },
  ];
}

function* lostHeartbeats({ reports, silent }: Evidence): Iterable<[number, Degradation]> {
  for (const { fencedButAlive } of reports.values())
    for (const id of fencedButAlive)
      if (silent.has(id))
        yield [
          id,
          {
            cause: 'network',
            reason: `Node ${id} is running, but its heartbeats do not reach the controller.`,
          },
        ];
}

function* fullDisks({ reports }: Evidence): Iterable<[number, Degradation]> {
  for (const [id, { isDiskFull }] of reports)
    if (isDiskFull) yield [id, { cause: 'full-disk', reason: `Node ${id}'s disk is full.` }];
}

/** True if a report shows slow syncs that the broker's load does not explain. */
export const hasSlowSyncs = ({ syncMs, isBusy }: HealthReport, slowSyncMsMin: number): boolean =>
  syncMs >= slowSyncMsMin && !isBusy;

function* slowDisks({ reports, slowSyncMsMin }: Evidence): Iterable<[number, Degradation]> {
  for (const [id, report] of reports) {
    if (!hasSlowSyncs(report, slowSyncMsMin)) continue;
    const faster = [...reports.values()]
      .map(({ syncMs }) => syncMs)
      .filter((syncMs) => syncMs >= 0 && syncMs * SLOW_FACTOR <= report.syncMs);
    if (faster.length < WITNESSES_MIN || 2 * faster.length <= reports.size) continue;
    const reason = `Node ${id}'s syncs take ${report.syncMs} ms; the others take ${Math.max(...faster)} ms.`;
    yield [id, { cause: 'slow-disk', reason }];
  }
}

interface FailedProbe {
  readonly from: number;
  readonly to: number;
  readonly step: string;
}

function* brokenNetworks({ reports, rankOf }: Evidence): Iterable<[number, Degradation]> {
  const failed: FailedProbe[] = [...reports].flatMap(([from, { unreachable }]) =>
    unreachable.map(({ brokerId: to, step }) => ({ from, to, step })),
  );
  const opponents = new Map<number, Set<number>>();
  for (const { from, to } of failed) {
    opponents.set(from, (opponents.get(from) ?? new Set()).add(to));
    opponents.set(to, (opponents.get(to) ?? new Set()).add(from));
  }
  const isUnreached = (id: number): number => Number(failed.some(({ to }) => to === id));
  for (const [id, others] of opponents) {
    if (reports.size - Number(reports.has(id)) < WITNESSES_MIN) continue;
    // The others must have no problem except with this broker.
    if ([...others].some((other) => opponents.get(other)?.size !== 1)) continue;
    const [other = id] = others;
    const blame = rankOf(id) - rankOf(other) || isUnreached(id) - isUnreached(other) || id - other;
    if (others.size > 1 || blame > 0) yield [id, { cause: 'network', reason: describeFailures(id, failed) }];
  }
}

function describeFailures(id: number, failed: readonly FailedProbe[]): string {
  const incoming = failed.filter(({ to }) => to === id);
  const shown = incoming.length > 0 ? incoming : failed.filter(({ from }) => from === id);
  const ids = shown.map(({ from, to }) => (from === id ? to : from)).sort((a, b) => a - b);
  const nodes =
    ids.length === 1 ? `node ${ids[0]}` : `nodes ${ids.slice(0, -1).join(', ')} and ${ids.at(-1)}`;
  const [, text = 'requests get no response'] =
    STEPS.find(([name]) => shown.some(({ step }) => step === name)) ?? [];
  return `Node ${id} cannot ${incoming.length > 0 ? 'be reached by' : 'reach'} ${nodes}: ${text}.`;
}
