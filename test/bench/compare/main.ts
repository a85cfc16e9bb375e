/**
 * `make compare`: benchmarks Odradek and Apache Kafka alternately, each with three nodes, replication factor
 * 3 and acks=all. By default Odradek syncs records before it acknowledges them; the `flush=os` column has
 * Kafka's durability. `BEFORE=path` compares with another build of Odradek instead.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { makeCertificate } from '../../../src/cli/cluster/certificates.ts';
import { kafkaClassPath } from '../../compat/kafka-jars.ts';
import { ToolsJvm } from '../../compat/kafka-tools.ts';
import { setting } from '../settings.ts';
import { comparedKafka } from './compared-kafka.ts';
import type { Contender, Stoppable } from './contender.ts';
import { pacing } from './latency.ts';
import { OdradekCluster } from './odradek-cluster.ts';
import { withTable } from './page.ts';
import { idleShare } from './quiet.ts';
import { resultTable } from './table.ts';
import { warmUp } from './throughput.ts';
import { linesTrial, TRIALS } from './trials.ts';
import { takeTurns } from './turns.ts';

const { values } = parseArgs({
  options: {
    quick: { type: 'boolean', default: setting('QUICK') !== '' },
    only: { type: 'string', default: setting('ONLY') },
    before: { type: 'string', default: setting('BEFORE') },
    rounds: { type: 'string', default: setting('ROUNDS') },
    minutes: { type: 'string', default: setting('MINUTES') },
    records: { type: 'string', default: setting('RECORDS') },
    docs: { type: 'string', default: setting('DOCS') },
  },
});
const QUICK_MINUTES = 5;
const quietMsMax = values.quick ? 1_000 : 10_000;
const IDLE_SHARE_MIN = 0.9;
/** Kafka's producer sometimes hangs if the machine was busy while the nodes started. */
const TOOL_SECONDS_MAX = 150;
/**
 * The short warm-up lets the producer's JVM compile its code. The long one warms up Kafka's brokers, which
 * handle small requests several times more slowly when cold.
 */
const PACED_WARM_UP = { short: { perSecond: 2_000, seconds: 2 }, long: { perSecond: 5_000, seconds: 80 } };
const rounds = Number(values.rounds || (values.quick ? 3 : 5));
const all = values.records ? [linesTrial(Number(values.records))] : TRIALS;
const wanted = values.only.split('|');
const trials = all.filter(
  ({ quick, rows }) =>
    (quick || !values.quick) && rows.some(({ name }) => wanted.some((text) => name.includes(text))),
);
const timesRecords = trials.some(({ rows }) =>
  rows.some(({ name }) => /^(send to|100 callers|main job)/.test(name)),
);
const isThorough = timesRecords && !values.quick && !values.before && !values.minutes;
const startedMs = performance.now();
const say = (line: string) =>
  console.log(`${((performance.now() - startedMs) / 1000).toFixed(0).padStart(4)} s  ${line}`);

const names = TRIALS.flatMap(({ rows }) => rows.map(({ name }) => name));
if (trials.length === 0) {
  console.error(`make compare: no row is called "${values.only}"; there are\n  ${names.join('\n  ')}`);
  process.exit(2);
}
const dir = mkdtempSync(join(tmpdir(), 'odradek-compare-'));
// Results are saved only if the machine is otherwise idle, so check that before the clusters start.
const isCalm = (await idleShare(2_000)) > IDLE_SHARE_MIN;
const jvm = new ToolsJvm({
  classes: compiled('PacedProducer', 'Transactions'),
  secondsMax: TOOL_SECONDS_MAX,
});
const certificate = makeCertificate(dir);
const parts = { parent: dir, jvm, certificate };
const clusters: Stoppable[] = [];
// Nodes are detached processes and would keep running after Ctrl-C.
for (const signal of ['SIGINT', 'SIGTERM'] as const)
  process.once(signal, () => stop().then(() => process.exit(130)));
try {
  const contenders = await (values.before ? startBuilds(values.before) : startPeers());
  // Two contenders can share their nodes, which must not get twice the warm-up of the others.
  const warmed = contenders.filter(
    (each) => each === contenders.find(({ bootstrap }) => bootstrap === each.bootstrap),
  );
  await warmUp(warmed, values.quick ? 'quick' : 'whole', say);
  for (const contender of warmed) {
    const { p50Ms } = await pacing({ ...PACED_WARM_UP[isThorough ? 'long' : 'short'], recordBytes: 1024 })(
      contender,
    );
    say(`warm-up  ${contender.name.padEnd(20)} ${p50Ms.toFixed(1)} ms to an ack`);
  }
  const minutes = Number(values.minutes || (values.quick ? QUICK_MINUTES : Number.POSITIVE_INFINITY));
  const minutesMax = minutes - (performance.now() - startedMs) / 60_000;
  const results = await takeTurns(trials, contenders, { rounds, minutesMax, quietMsMax, say });
  const table = resultTable(results, contenders);
  console.log(`\n${table}`);
  if (values.docs && !isCalm) console.log(`${values.docs} stays as it is: this machine was busy`);
  else if (values.docs && !values.before)
    writeFileSync(values.docs, withTable(readFileSync(values.docs, 'utf8'), table));
} finally {
  await stop();
}

async function stop(): Promise<void> {
  jvm.close();
  await Promise.all(clusters.map((cluster) => cluster.stop()));
  rmSync(dir, { recursive: true, force: true, maxRetries: 20 });
}

async function startPeers(): Promise<Contender[]> {
  // Remove deleted topics immediately, so that the removal does not disturb a later measurement.
  const env = { ODRADEK_LIMITS_TRASH_DELAY_MS: '0' };
  const odradek = await started('Odradek', OdradekCluster.start({ checkout: '.', env, ...parts }));
  const kafka = await started('Apache Kafka', comparedKafka(dir, jvm, certificate));
  return [odradek.withTopics('Odradek', 'sync'), odradek.withTopics('Odradek, flush=os', 'os'), kafka];
}

/** Starts one cluster from this build and one from another built checkout. */
async function startBuilds(checkout: string): Promise<Contender[]> {
  const after = await started('after', OdradekCluster.start({ checkout: '.', ...parts }));
  const before = await started('before', OdradekCluster.start({ checkout, ...parts }));
  return [after.withTopics('after', 'sync'), before.withTopics('before', 'sync')];
}

async function started<T extends Stoppable>(name: string, start: Promise<T>): Promise<T> {
  const cluster = await start;
  clusters.push(cluster);
  say(`started  ${name}`);
  return cluster;
}

function compiled(...names: readonly string[]): string {
  const classes = join(dir, 'classes');
  mkdirSync(classes);
  const sources = names.map((name) => `test/bench/compare/${name}.java`);
  execFileSync('javac', ['-cp', kafkaClassPath(), '-d', classes, ...sources]);
  return classes;
}
