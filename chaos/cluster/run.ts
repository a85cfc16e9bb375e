import { LogTruncationError } from '../../src/client/index.ts';
import { deltaOf } from '../../src/core/cluster/metadata/delta.ts';
import { lastFailedAssertion } from '../../src/core/platform/assert.ts';
import { OLDEST_PROTOCOL_VERSION } from '../../src/core/protocol/protocol-version.ts';
import { loadCron } from '../../src/queues/scheduler/cron.ts';
import { checkHistory } from '../checker/checker.ts';
import type { Anomaly } from '../checker/history.ts';
import { type Counts, Coverage } from '../coverage.ts';
import { FaultInjector } from '../faults/injector.ts';
import { PARTITIONS } from '../faults/target.ts';
import { Handovers } from '../invariants/handovers.ts';
import { ClusterWatch } from '../invariants/index.ts';
import { LogStarts } from '../invariants/log-starts.ts';
import { SafeOperations } from '../invariants/safe-operations.ts';
import { TierWatch } from '../invariants/tier-watch.ts';
import { InvariantViolation } from '../invariants/violation.ts';
import { LOG_MESSAGE } from '../log-messages.ts';
import { featuresIn } from '../plans/features.ts';
import type { Plan } from '../plans/plan.ts';
import { withFixedStacks } from '../sim/real-world.ts';
import type { SimLogLine } from '../sim/timeline.ts';
import { SimWorld } from '../sim/world.ts';
import { Situations } from '../situations.ts';
import { ERASURE_DEADLINE_MS } from '../workloads/core/erasure.ts';
import { Intrusion } from '../workloads/core/intruder.ts';
import { shareRacks } from '../workloads/core/operations.ts';
import { TIERED_NODE, TIERED_TOPIC } from '../workloads/core/tiers/index.ts';
import { LONG_ERASURE_DEADLINE_MS } from '../workloads/node/retained.ts';
import { TINY_JOB_MEMORY } from '../workloads/queues/job-stores.ts';
import { Recorder } from '../workloads/recorder.ts';
import { Stuck } from '../workloads/workload.ts';
import { Workloads } from '../workloads/workloads.ts';
import { readFinalState } from './final-state.ts';
import { waitingFor } from './liveness.ts';
import { addClient, CLIENT, SECURITY } from './logins.ts';
import type { HangingTransaction } from './marker-names.ts';
import { SimCluster } from './sim-cluster.ts';

const TOPIC = 'main';
const READY_TIMEOUT_MS = 10_000;
const CONVERGENCE_TIMEOUT_MS = 90_000;
/** The interval between convergence checks, which are expensive. */
const CHECK_INTERVAL_MS = 100;
const WARM_UP_MS = 600;
/** Kept low so that every run takes, sends and restores snapshots. */
const SNAPSHOT_ENTRIES = 40;
const RETENTION_CHECK_MS = 2000;
const COMPACTION_CHECK_MS = 500;
const SCRUB_INTERVAL_MS = 10_000;
/** Kept low so that followers use both direct and buffered writes. */
const DIRECT_BYTES_PER_SECOND_MIN = 1000;
/** By seed: no journal, one that is often full, and twice one that only the timer trims. */
const JOURNAL_BYTES = [0, 2 ** 25, 2 ** 14, 2 ** 25];

/** The history checker found anomalies. */
class HistoryAnomaly extends Error {
  override readonly name = 'HistoryAnomaly';

  constructor(anomalies: readonly Anomaly[]) {
    const lines = anomalies.slice(0, 5).map(({ rule, message }) => `${rule}: ${message}`);
    super(`${anomalies.length} anomalies\n  ${lines.join('\n  ')}`);
  }
}

/** A node exited for a reason that no injected fault explains. */
class NodeCrash extends Error {
  override readonly name = 'NodeCrash';
}

export interface RunResult {
  readonly traceHash: string;
  readonly virtualMs: number;
  readonly acknowledged: number;
  readonly entriesCommitted: number;
  /** The coverage counters of the run. */
  readonly covered: Counts;
}

/** A run that failed, with the lines that the nodes logged last. */
export class RunFailure extends Error {
  override readonly name = 'RunFailure';
  readonly plan: Plan;
  readonly log: readonly SimLogLine[];

  constructor(plan: Plan, cause: unknown, world: SimWorld) {
    const text = cause instanceof Error ? `${cause.name}: ${cause.message}` : String(cause);
    super(`seed ${plan.seed}, at ${Math.round(world.nowMs)} virtual ms: ${text}`, { cause });
    this.plan = plan;
    this.log = world.log;
  }

  /**
   * `safety` for an invariant violation or anomaly, `liveness` if the cluster did not converge, else `crash`.
   */
  get verdict(): 'safety' | 'liveness' | 'crash' {
    const { cause } = this;
    const SAFETY = [InvariantViolation, HistoryAnomaly, LogTruncationError, Intrusion];
    if (SAFETY.some((kind) => cause instanceof kind)) return 'safety';
    return cause instanceof Stuck ? 'liveness' : 'crash';
  }
}

export interface RunOptions {
  readonly traceLinesMax?: number;
  readonly logLinesMax?: number;
  /** Called when the run finishes, whether it passed or failed. */
  readonly onEnd?: (world: SimWorld) => void;
}

/**
 * Runs one plan. Starts the cluster and workloads, then injects the faults and checks the invariants after
 * every event. Finally heals all faults, waits for convergence and checks the history.
 * @throws RunFailure
 */
export async function runPlan(plan: Plan, options: RunOptions = {}): Promise<RunResult> {
  // Modules load in real time, which the simulation does not wait for.
  await Promise.all([
    loadCron(),
    import('../../src/core/client/security.ts'),
    import('../../src/client/admin/operations.ts'),
    import('../../src/queues/client/admin/queues.ts'),
    import('../../src/queues/client/engine.ts'),
  ]);
  const { seed, diskSeed, networkSeed } = plan;
  const world = new SimWorld({ seed, diskSeed, networkSeed, isIsolated: true, ...options });
  try {
    return await withFixedStacks(() => run(world, plan));
  } catch (error) {
    throw new RunFailure(plan, error, world);
  } finally {
    options.onEnd?.(world);
  }
}

async function run(world: SimWorld, plan: Plan): Promise<RunResult> {
  const isUpgraded = plan.steps.some(({ fault }) => fault.kind === 'upgrade');
  const hasLogins = plan.hasLogins === true && !isUpgraded;
  const isTiered = Boolean(plan.pausesMs.tiers);
  const cluster = new SimCluster(world, plan.nodes, {
    ...(isTiered && TIERED_NODE),
    ...(plan.pausesMs.retained ? { erasureDeadlineMs: LONG_ERASURE_DEADLINE_MS } : {}),
    ...(plan.pausesMs.guarded ? { allowTopicDeletion: false } : {}),
    ...(plan.pausesMs.erasure ? { erasureDeadlineMs: ERASURE_DEADLINE_MS } : {}),
    limits: {
      ...(isTiered && TIERED_NODE.limits),
      ...(plan.pausesMs.jobStores ? TINY_JOB_MEMORY : {}),
      raftSnapshotEntries: SNAPSHOT_ENTRIES,
      retentionCheckMs: RETENTION_CHECK_MS,
      compactionCheckMs: COMPACTION_CHECK_MS,
      scrubIntervalMs: SCRUB_INTERVAL_MS,
      recoveryScanBytes: 0,
      journalBytesMax: JOURNAL_BYTES[Math.abs(plan.seed) % JOURNAL_BYTES.length] ?? 0,
      directBytesPerSecondMin: DIRECT_BYTES_PER_SECOND_MIN,
    },
    // With 1, the only in-sync replica could lose its disk, and no system can recover from that.
    topicDefaults: { minInsyncReplicas: 2 },
    ...(hasLogins && {
      security: { ...SECURITY, ...(plan.pausesMs.removedUsers && { isolatedSessionMsMax: 4000 }) },
    }),
  });
  const recorder = new Recorder();
  const coverage = new Coverage();
  const tiers: TierWatch = new TierWatch(cluster, () => watch.images.image);
  const watch = new ClusterWatch(cluster, [
    (...about) => new Situations(...about, coverage),
    () => new Handovers(cluster, plan),
    (_, image) => new LogStarts(cluster, image, recorder),
    () => ({
      onCommitted(before, after) {
        // The loss of a group with members would be a fault, so it must not excuse a repeated generation.
        for (const { id, members } of deltaOf(before.groups, after.groups).removed)
          if (members.size === 0) recorder.add({ type: 'groupRemoved', group: id });
      },
    }),
    () => (isTiered ? tiers : {}),
    () => (plan.pausesMs.operations ? new SafeOperations(cluster) : {}),
  ]);
  const image = () => watch.images.image;
  watchCrashes(world);
  const hanging: HangingTransaction[] = [];
  world.onLogLine.push(({ message, fields }) => {
    if (message === LOG_MESSAGE.abortingHanging && recorder.recoveries > 0)
      hanging.push(fields as HangingTransaction);
  });
  const workloads = new Workloads({
    world,
    cluster,
    image,
    recorder,
    coverage,
    topic: { name: TOPIC, partitions: PARTITIONS },
    topicConfigs: isTiered ? TIERED_TOPIC : undefined,
    mayHaveLost: (topic, partition) => watch.copies.mayHaveLost(topic, partition),
    sasl: hasLogins ? CLIENT : undefined,
  });
  if (isUpgraded)
    for (const member of cluster.nodes) member.config = { catalogueVersion: OLDEST_PROTOCOL_VERSION };
  if (plan.pausesMs.operations) shareRacks(cluster, plan.seed);
  cluster.startAll();
  if (!(await world.runUntil(() => cluster.isReady, READY_TIMEOUT_MS)))
    throw new Stuck('the cluster did not start');
  if (hasLogins) await world.settle(addClient(workloads.machine('owner'), Boolean(plan.pausesMs.guarded)));
  await world.settle(workloads.createTopic());
  workloads.start(plan);
  await world.run(world.nowMs + WARM_UP_MS);

  const random = world.random.fork('faults');
  for (const name of workloads.running) coverage.note('workload', name);
  const hasCommittedEntries = watch.quorum.isComplete.bind(watch.quorum);
  const faults = new FaultInjector({
    world,
    cluster,
    workloads,
    image,
    hasCommittedEntries,
    random,
    coverage,
  });
  await faults.run(plan);
  workloads.stop();
  faults.heal();

  await untilConverged(world, () => [...waitingFor(cluster, image(), workloads), ...tiers.waitingFor()]);
  await world.settle(workloads.finalCheck());
  await world.settle(readFinalState(cluster, workloads, hanging));

  const history = recorder.end();
  const [unexpected] = recorder.unexpected;
  if (unexpected) throw unexpected;
  const anomalies = checkHistory(history);
  if (anomalies.length > 0) throw new HistoryAnomaly(anomalies);
  for (const name of featuresIn(coverage.counts)) coverage.note('feature', name);
  return {
    traceHash: world.traceHash,
    virtualMs: world.nowMs,
    acknowledged: recorder.acknowledged,
    entriesCommitted: watch.quorum.committedCount,
    covered: coverage.counts,
  };
}

/**
 * Fails the run if a process exits by itself, unless an injected disk error or a full disk caused it, or if an
 * assertion fails, even one that the process survives.
 */
function watchCrashes(world: SimWorld): void {
  const earlier = lastFailedAssertion();
  world.onAfterEvent.push((happenedTo) => {
    const crash = happenedTo?.node.crashes[0];
    if (crash && !/injected E|is full/.test(crash.message))
      throw new NodeCrash(`${happenedTo?.node.name}: ${crash}`, { cause: crash });
    const failed = lastFailedAssertion();
    if (failed !== earlier) throw new NodeCrash(`${happenedTo?.node.name}: ${failed}`, { cause: failed });
  });
}

async function untilConverged(world: SimWorld, reasons: () => string[]): Promise<void> {
  const deadlineMs = world.nowMs + CONVERGENCE_TIMEOUT_MS;
  for (;;) {
    const waiting = reasons();
    if (waiting.length === 0) return;
    if (world.nowMs >= deadlineMs) {
      const list = waiting.map((reason) => `\n  ${reason}`);
      throw new Stuck(`${CONVERGENCE_TIMEOUT_MS} ms after all faults were over:${list.join('')}`);
    }
    await world.run(world.nowMs + CHECK_INTERVAL_MS);
  }
}
