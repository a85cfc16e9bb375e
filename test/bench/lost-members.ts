/**
 * `make bench ONLY=members [ROUNDS=3]`: measures how long partitions go unread after their consumer is killed
 * or suspended. Groups of two Java consumers run against Odradek and Apache Kafka at the same time, with both
 * group protocols.
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { makeCertificate } from '../../src/cli/cluster/certificates.ts';
import { JavaMembers } from '../compat/java-members.ts';
import { ToolsJvm } from '../compat/kafka-tools.ts';
import { comparedKafka } from './compare/compared-kafka.ts';
import type { Contender } from './compare/contender.ts';
import { OdradekCluster } from './compare/odradek-cluster.ts';
import { numberSetting } from './settings.ts';

const PARTITIONS = 4;
const RECORD_INTERVAL_MS = 10;
/** A member that has not read a partition for this long is assumed to have lost it. */
const RECENT_MS = 1000;
const POLL_MS = 5;
const ROUNDS = numberSetting('ROUNDS', 3);
const STRIKES = ['kill', 'stop'] as const;
/** With the consumer protocol the broker sets the session timeout, which is 45 s in both clusters. */
const PROTOCOLS = {
  classic: { 'session.timeout.ms': '6000', 'heartbeat.interval.ms': '2000' },
  consumer: { 'group.protocol': 'consumer' },
};

/** The time at which each member last read each partition. */
class Reads {
  readonly #atMs = new Map<string, Map<string, number>>();

  add(line: string): void {
    const [member = '', event, position = ''] = line.split(' ');
    if (event === 'failed') throw new Error(line);
    if (event !== 'read') return;
    const byPartition = this.#atMs.get(member) ?? new Map<string, number>();
    this.#atMs.set(member, byPartition.set(position.replace(/:.*/, ''), performance.now()));
  }

  since(ms: number, member: string): string[] {
    return [...(this.#atMs.get(member) ?? [])].flatMap(([partition, atMs]) => (atMs >= ms ? partition : []));
  }
}

const dir = mkdtempSync(join(tmpdir(), 'odradek-members-'));
const jvm = new ToolsJvm();
const clusters: { stop(): Promise<void> }[] = [];
const took = new Map<string, number[]>();
try {
  const certificate = makeCertificate(dir);
  const odradek = await OdradekCluster.start({ checkout: '.', parent: dir, jvm, certificate });
  clusters.push(odradek);
  const kafka = await comparedKafka(dir, jvm, certificate);
  clusters.push(kafka);
  const contenders = [odradek.withTopics('Odradek', 'sync'), kafka];
  for (const contender of contenders) await contender.createTopic('read', PARTITIONS);
  for (let round = 1; round <= ROUNDS; round++)
    await Promise.all(contenders.map((contender) => strike(contender, round)));
  console.log(`\nuntil another member read on, median of ${ROUNDS}:`);
  for (const [what, ms] of [...took].sort())
    console.log(`${what}  ${seconds(ms.toSorted((a, b) => a - b)[ROUNDS >> 1])}`);
} finally {
  jvm.close();
  await Promise.all(clusters.map((cluster) => cluster.stop()));
  rmSync(dir, { recursive: true, force: true, maxRetries: 20 });
}

/** Kills or suspends one member of each group, and waits until the other member reads its partitions. */
async function strike({ name, bootstrap }: Contender, round: number): Promise<void> {
  const reads = new Reads();
  const stopWriting = write(bootstrap);
  const staying = new JavaMembers(bootstrap, () => reads);
  const struck = STRIKES.map((kind) => ({ kind, members: new JavaMembers(bootstrap, () => reads) }));
  try {
    const groups = struck.flatMap(({ kind, members }) =>
      Object.entries(PROTOCOLS).map(([protocol, properties]) => {
        const group = `${protocol}-${kind}-${round}`;
        staying.start(`${group}/stays`, 'read', properties);
        members.start(`${group}/goes`, 'read', properties);
        return { kind, protocol, group };
      }),
    );
    const recent = (member: string) => reads.since(performance.now() - RECENT_MS, member);
    const isShared = ({ group }: { readonly group: string }) =>
      ['stays', 'goes'].every((member) => recent(`${group}/${member}`).length === PARTITIONS / 2);
    await until(() => groups.every(isShared));
    const left = new Map(groups.map(({ group }) => [group, recent(`${group}/goes`)]));
    const struckMs = performance.now();
    for (const { kind, members } of struck)
      if (kind === 'kill') void members.kill();
      else members.freeze();
    await Promise.all(
      groups.map(async ({ kind, protocol, group }) => {
        const isReadOn = (partition: string) => reads.since(struckMs, `${group}/stays`).includes(partition);
        await until(() => left.get(group)?.every(isReadOn) ?? false);
        const ms = performance.now() - struckMs;
        const what = `${protocol.padEnd(8)}  ${kind}  ${name.padEnd(18)}`;
        took.set(what, [...(took.get(what) ?? []), ms]);
        console.log(`round ${round}  ${what}  ${seconds(ms)}`);
      }),
    );
  } finally {
    stopWriting();
    await Promise.all([staying, ...struck.map(({ members }) => members)].map((members) => members.kill()));
  }
}

/** Writes to all partitions until the returned function is called. */
function write(bootstrap: string): () => void {
  const kcat = spawn('kcat', ['-P', '-b', bootstrap, '-t', 'read', '-X', 'sticky.partitioning.linger.ms=0'], {
    stdio: ['pipe', 'inherit', 'inherit'],
  });
  let line = 0;
  const timer = setInterval(() => kcat.stdin.write(`${line++}\n`), RECORD_INTERVAL_MS);
  return () => {
    clearInterval(timer);
    kcat.stdin.end();
  };
}

async function until(isTrue: () => boolean): Promise<void> {
  while (!isTrue()) await new Promise((resolve) => setTimeout(resolve, POLL_MS));
}

function seconds(ms = 0): string {
  return `${(ms / 1000).toFixed(1).padStart(5)} s`;
}
