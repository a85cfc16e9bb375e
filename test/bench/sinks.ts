/**
 * `make bench ONLY=sinks [STORE=postgres]`: measures the throughput and peak memory of each sink, from three
 * nodes to a local store. The baseline is a simple consume loop that uses the store's client library.
 */
import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Odradek } from '../../src/client/node.ts';
import { setting } from './settings.ts';
import { benchOpenSearch } from './sinks/opensearch.ts';
import { benchPostgres } from './sinks/postgres.ts';
import { benchS3 } from './sinks/s3.ts';
import type { SinkBench } from './sinks/sink-bench.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const PARTITIONS = 4;
const SAMPLE_MS = 200;
const MEBIBYTE = 1_048_576;

const BENCHES: Readonly<Record<string, (client: Odradek) => Promise<SinkBench>>> = {
  opensearch: benchOpenSearch,
  postgres: benchPostgres,
  s3: benchS3,
};

// `make bench-sinks ONLY=postgres` names the store in ONLY.
const only = setting('STORE') || setting('ONLY').replace(/^sinks$/, '');
const { cluster, dir } = await temporaryCluster();
await cluster.up();
await using client = new Odradek({ bootstrap: cluster.bootstrap });
for (const [name, open] of Object.entries(BENCHES))
  if (name.includes(only)) await measure(await open(client));

async function measure(bench: SinkBench): Promise<void> {
  const { kind, records, goal } = bench;
  try {
    await produce(bench);
    const { perSecond, coreMicros, peakBytes, flatBytes } = await runSink(bench);
    const memory = `${toMebibytes(peakBytes)} MiB at most, ${toMebibytes(flatBytes)} in its first half`;
    const core = `${coreMicros.toFixed(0)} µs of a core for each`;
    console.log(`${kind}: ${Math.round(perSecond)} records/s of ${goal}, ${core}; ${memory}`);
    if (perSecond < goal) process.exitCode = 1;
    if (!bench.byHand) return;
    const startMs = performance.now();
    await bench.byHand(client, kind, records);
    console.log(`  by hand: ${Math.round((records * 1000) / (performance.now() - startMs))} records/s`);
  } finally {
    await bench.stop();
  }
}

async function produce({ kind, records, valueAt }: SinkBench): Promise<void> {
  await client.admin().createTopic({ name: kind, partitions: PARTITIONS, replicationFactor: 3 });
  const producer = client.producer();
  for (let n = 0; n < records; n += 500) {
    await producer.ready();
    const batch = Array.from({ length: 500 }, (_, i) => ({
      topic: kind,
      key: `${n + i}`,
      value: valueAt(n + i),
    }));
    void producer.sendMany(batch);
  }
  await producer.flush();
}

/** The time counts from the first record in the store. */
async function runSink({ kind, records, config, stored }: SinkBench) {
  const file = join(dir, `${kind}.json`);
  writeFileSync(file, JSON.stringify({ topics: kind, group: `to-${kind}`, ...config }));
  const args = ['bin/odradek', 'sink', kind, '--config', file, '--bootstrap', cluster.bootstrap];
  const sink = spawn(process.execPath, args, { stdio: ['ignore', 'ignore', 'inherit'] });
  let first: { readonly atMs: number; readonly count: number; readonly seconds: number } | undefined;
  let [peakBytes, flatBytes] = [0, 0];
  for (;;) {
    const count = await stored();
    const atMs = performance.now();
    if (count > 0) first ??= { atMs, count, seconds: coreSeconds(sink.pid) };
    peakBytes = Math.max(peakBytes, residentBytes(sink.pid));
    if (count < records / 2) flatBytes = peakBytes;
    if (first && count >= records) {
      const done = count - first.count;
      const coreMicros = ((coreSeconds(sink.pid) - first.seconds) * 1_000_000) / done;
      sink.kill('SIGTERM');
      return { perSecond: (done * 1000) / (atMs - first.atMs), coreMicros, peakBytes, flatBytes };
    }
    if (sink.exitCode !== null) throw new Error(`the sink ended with status ${sink.exitCode}`);
    await new Promise((resolve) => setTimeout(resolve, SAMPLE_MS));
  }
}

function coreSeconds(pid = 0): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? [];
  return (Number(fields[11]) + Number(fields[12])) / 100;
}

function residentBytes(pid = 0): number {
  const [, kibibytes = '0'] = /^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8')) ?? [];
  return Number(kibibytes) * 1024;
}

function toMebibytes(bytes: number): number {
  return Math.round(bytes / MEBIBYTE);
}
