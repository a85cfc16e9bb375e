import { setTimeout as sleep } from 'node:timers/promises';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, onTestFailed, test } from 'vitest';
import { type CompatCluster, leaderOf, startCluster } from '../../../compat/support.ts';
import { SinkProcess } from '../sink-process.ts';
import { type StoredFile, type Target, targets } from './targets.ts';

const TOPIC = 'orders';
const PARTITIONS = 3;
const WAIT = { timeout: 60_000, interval: 200 };

let cluster: CompatCluster;
const started = new Map<string, Target>();
beforeAll(async () => {
  cluster = await startCluster();
  await Promise.all(targets.map(async ({ kind, start }) => started.set(kind, await start())));
}, 180_000);
afterAll(async () => {
  await Promise.all(Array.from(started.values(), (target) => target.stop()));
  await cluster?.stop();
});

test(`${targets.map(({ kind }) => kind).join(', ')}: each record is stored exactly once and in order while processes crash or pause`, async () => {
  const { client } = cluster;
  await client.admin().createTopic({ name: TOPIC, partitions: PARTITIONS });
  const sinks: SinkProcess[] = [];
  onTestFailed(() => console.log(sinks.map((sink) => sink.log).join('\n')));
  /** Starts one sink per object store. */
  const begin = () =>
    Array.from(started, ([kind, { config, env }]) => {
      const files = { content: 'record', fileBytes: 20_000, fileMs: 500 };
      const all = { topics: TOPIC, group: kind, ...files, ...config };
      const sink = new SinkProcess(kind, cluster.bootstrap, all, env);
      sinks.push(sink);
      return sink;
    });
  /** The number of records that every sink has committed. */
  const stored = async () => {
    const groups = await Promise.all(Array.from(started.keys(), (kind) => client.admin().fetchOffsets(kind)));
    return Math.min(...groups.map((offsets) => offsets.reduce((sum, { offset }) => sum + offset, 0)));
  };
  /** Resolves once every sink has stored several more files. */
  const progress = async () => {
    const before = await stored();
    await expect.poll(stored, WAIT).toBeGreaterThan(before + 1_000);
  };

  let sent = 0;
  let isSending = true;
  const producer = client.producer();
  const sending = (async () => {
    while (isSending) {
      const values = Array.from({ length: 100 }, () => sent++);
      await producer.sendMany(
        values.map((n) => ({ topic: TOPIC, partition: n % PARTITIONS, value: JSON.stringify({ n }) })),
      );
      await sleep(50);
    }
  })();
  try {
    const killed = begin();
    await progress();
    await Promise.all(killed.map((sink) => sink.end('SIGKILL')));
    const paused = begin();
    await progress();
    for (const sink of paused) sink.signal('SIGSTOP');
    const heirs = begin();
    await progress();
    for (const sink of paused) sink.signal('SIGCONT');
    const broker = await leaderOf(cluster, TOPIC);
    await broker.end('kill');
    await progress();
    isSending = false;
    await sending;
    await expect.poll(stored, WAIT).toBe(sent);
    const ended = await Promise.all([...paused, ...heirs].map((sink) => sink.end('SIGTERM')));
    expect(new Set(ended)).toEqual(new Set([0]));
  } finally {
    isSending = false;
    await sending;
    await producer.close();
    await Promise.all(sinks.map((sink) => sink.remove()));
  }
  const all = Array.from({ length: sent }, (_, n) => n);
  for (const target of started.values()) {
    const files = await target.files();
    for (let partition = 0; partition < PARTITIONS; partition++)
      expect(valuesIn(files, partition)).toEqual(all.filter((n) => n % PARTITIONS === partition));
  }
}, 240_000);

interface Line {
  readonly value: { readonly n: number };
}

/** The records of a partition, file by file in the order of their names. */
function valuesIn(files: readonly StoredFile[], partition: number): number[] {
  const fileName = ({ name }: StoredFile) => name.slice(name.lastIndexOf('/') + 1);
  return files
    .filter((file) => fileName(file).startsWith(`${TOPIC}+${partition}+`))
    .sort((one, other) => (fileName(one) < fileName(other) ? -1 : 1))
    .flatMap(({ bytes }) => gunzipSync(bytes).toString().trimEnd().split('\n'))
    .map((line) => (JSON.parse(line) as Line).value.n);
}
