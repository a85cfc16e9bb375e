import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Odradek } from '../../../src/client/node.ts';
import { checkHistory } from '../../checker/checker.ts';
import { LOG_MESSAGE } from '../../log-messages.ts';
import { Prng } from '../../sim/prng.ts';
import { Recorder } from '../../workloads/recorder.ts';
import { Clients } from '../clients/clients.ts';
import type { Fault } from '../faults/fault.ts';
import { FAULTS } from '../faults/index.ts';
import { Availability } from './availability.ts';
import { NodeEnded, Stuck, Unexpected, untilConverged, type World } from './convergence.ts';
import { readFinalState } from './final-state.ts';
import { Nemesis, type Step } from './nemesis.ts';
import { RealCluster } from './real-cluster.ts';

export interface ChaosOptions {
  readonly dir: string;
  readonly seed: number;
  readonly forMs: number;
  /** Keeps running after `forMs` until every supported fault has been injected once, and some have been combined. */
  readonly coversAllFaults?: boolean;
  /** Selects the faults whose names contain this text. A leading `!` inverts the selection. */
  readonly only?: string | undefined;
  readonly say: (line: string) => void;
  /** Receives a function that stops the cluster, for cleanup after an interrupt. */
  readonly onStarted: (end: () => Promise<void>) => void;
}

export interface ChaosResult {
  readonly steps: readonly Step[];
  /** The faults that this machine does not support, with the reasons. */
  readonly missing: ReadonlyMap<Fault, string>;
  readonly acknowledged: number;
}

/** A failed run, with its category. */
export class ChaosFailure extends Error {
  override readonly name = 'ChaosFailure';
  readonly verdict: 'crash' | 'safety' | 'liveness';

  constructor(verdict: ChaosFailure['verdict'], message: string, options?: ErrorOptions) {
    super(message, options);
    this.verdict = verdict;
  }
}

const TOPIC = 'main';
const NODES = 4;
const PARTITIONS = 8;
const VOLUME_NODE = 2;
/**
 * Clients write about 2.5 MiB a minute and nothing is deleted. The volume is sized so that only a fault fills
 * it.
 */
const VOLUME_MIB = 64;
const VOLUME_MIB_PER_MINUTE = 6;
/** A run that covers all faults can take this long, whatever its `forMs`. */
const COVERING_MINUTES = 5;
const CONVERGENCE_TIMEOUT_MS = 120_000;
const SEND_TIMEOUT_MS = 120_000;
const TOPIC_CONFIGS = { 'min.insync.replicas': '2', 'segment.bytes': '262144' };
/** Replace wiped voters quickly so that a run covers many, and enable direct writes at this low throughput. */
const SETTINGS = [
  'limits.wipedVoterTimeoutMs=3000',
  'limits.directBytesPerSecondMin=1000',
  'autoCreateTopics=false',
];
const ANOMALIES_SHOWN = 20;

/**
 * Injects faults into a cluster of real processes under load, then checks the history.
 * @throws ChaosFailure
 */
export async function runChaos(o: ChaosOptions): Promise<ChaosResult> {
  const random = new Prng(`chaos ${o.seed}`);
  const chance = random.fork('links');
  const cluster = await RealCluster.start({
    dir: o.dir,
    nodes: NODES,
    settings: SETTINGS,
    volume: {
      nodeId: VOLUME_NODE,
      sizeMiB: VOLUME_MIB + Math.ceil(Math.max(o.forMs / 60_000, COVERING_MINUTES) * VOLUME_MIB_PER_MINUTE),
    },
    inNamespaces: true,
    random: () => chance.float(),
    onCreated: (created) => o.onStarted(() => created.end()),
  });
  try {
    const seen = new Odradek({ bootstrap: cluster.nodes.map(({ url }) => url), clientId: 'nemesis' });
    const admin = seen.admin();
    await admin.createTopic({
      name: TOPIC,
      partitions: PARTITIONS,
      replicationFactor: 3,
      configs: TOPIC_CONFIGS,
    });
    const recorder = new Recorder();
    const availability = new Availability(PARTITIONS);
    const clients = new Clients({ topic: TOPIC, partitions: PARTITIONS, recorder, availability, random });
    await clients.start(cluster);
    const world: World = { cluster, clients, admin, topic: TOPIC };
    const result = await injectFaults(world, random, o);
    await judge(world, recorder);
    await seen.close();
    return { ...result, acknowledged: recorder.acknowledged };
  } catch (error) {
    throw failureOf(error);
  } finally {
    await cluster.end();
  }
}

async function injectFaults(
  world: World,
  random: Prng,
  { forMs, coversAllFaults = false, only = '', say }: ChaosOptions,
): Promise<Pick<ChaosResult, 'steps' | 'missing'>> {
  const { cluster, clients } = world;
  const wanted = FAULTS.filter(({ name }) => only.startsWith('!') !== name.includes(only.replace('!', '')));
  if (wanted.length === 0) throw new Error(`no fault is called ${only}`);
  const context = { cluster, random } as Parameters<NonNullable<Fault['missing']>>[0];
  const missing = new Map(
    wanted.flatMap((fault) => {
      const why = fault.missing?.(context);
      return why === undefined ? [] : [[fault, why] as const];
    }),
  );
  const possible = wanted.filter((fault) => !missing.has(fault));
  const nemesis = new Nemesis(world, random, possible, say);
  await nemesis.run(performance.now() + forMs, coversAllFaults);
  say('the faults are over');
  await cluster.heal();
  await untilConverged(world, CONVERGENCE_TIMEOUT_MS);
  await clients.stopProducing();
  const deadlineMs = performance.now() + SEND_TIMEOUT_MS;
  while (clients.pendingSends.length > 0) {
    if (performance.now() > deadlineMs)
      throw new Stuck(
        clients.pendingSends
          .slice(0, 10)
          .map((send) => `a producer is still waiting for the result of ${send}`)
          .join('\n'),
      );
    await sleep(50);
  }
  await untilConverged(world, CONVERGENCE_TIMEOUT_MS);
  await clients.stopReading();
  return { steps: nemesis.steps, missing };
}

async function judge(world: World, recorder: Recorder): Promise<void> {
  await readFinalState(world);
  const [unexpected] = recorder.unexpected;
  if (unexpected) throw new Unexpected(unexpected);
  const anomalies = checkHistory(recorder.end());
  if (anomalies.length > 0) {
    const shown = anomalies.slice(0, ANOMALIES_SHOWN).map(({ rule, message }) => `${rule}: ${message}`);
    throw new ChaosFailure('safety', `${anomalies.length} anomalies:\n${shown.join('\n')}`);
  }
  const broken = world.cluster.nodes.flatMap(({ id, logFile }) =>
    readFileSync(logFile, 'utf8')
      .split('\n')
      .filter((line) => line.includes(LOG_MESSAGE.crashed))
      .map((line) => `node ${id}: ${line}`),
  );
  if (broken.length > 0) throw new ChaosFailure('crash', broken.join('\n'));
}

function failureOf(error: unknown): ChaosFailure {
  if (error instanceof ChaosFailure) return error;
  if (error instanceof Unexpected) return new ChaosFailure('safety', error.message, { cause: error.cause });
  if (error instanceof Stuck) return new ChaosFailure('liveness', error.message);
  if (error instanceof NodeEnded) return new ChaosFailure('crash', error.message);
  return new ChaosFailure('crash', String(error), { cause: error });
}
