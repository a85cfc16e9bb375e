/** Two Kafka Connect workers, which use their own group protocol, copy a file exactly once. */
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ConnectWorkers } from '../counterparts/connect.ts';
import { documentedSettings } from '../counterparts/documented.ts';
import { connectClassPath, hasJava } from './kafka-jars.ts';
import { type CompatCluster, startCluster } from './support.ts';

const WORKERS = 2;
const KILLS = 3;
const LINES = 100;
const FETCH_TIMEOUT_MS = 300_000;
const eventually = <Value>(read: () => Value) =>
  expect.poll(() => read(), { timeout: 60_000, interval: 100 });

describe.skipIf(!hasJava)('Kafka Connect (needs java and maven)', () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-connect-'));
  const [source, sink] = [join(dir, 'source.txt'), join(dir, 'sink.txt')];
  let cluster: CompatCluster;
  let workers: ConnectWorkers;

  beforeAll(async () => {
    connectClassPath();
    cluster = await startCluster();
    const converter = 'org.apache.kafka.connect.storage.StringConverter';
    const settings = {
      ...documentedSettings('worker.properties'),
      'bootstrap.servers': cluster.kafka,
      'key.converter': converter,
      'value.converter': converter,
      'offset.flush.interval.ms': '1000',
    };
    workers = await ConnectWorkers.start({ workers: WORKERS, settings });
  }, FETCH_TIMEOUT_MS);

  afterAll(async () => {
    await workers?.stop();
    await cluster?.stop();
    rmSync(dir, { recursive: true, force: true });
  });

  let written = 0;
  function write(): void {
    const lines = Array.from({ length: LINES }, () => `line ${written++}\n`);
    appendFileSync(source, lines.join(''));
  }

  const copied = () =>
    existsSync(sink) ? new Set(readFileSync(sink, 'utf8').trim().split('\n')).size : undefined;

  const group = async () => {
    const [described] = await cluster.client.admin().describeGroups(['connect']);
    return { state: described?.state, members: described?.members.map(({ memberId }) => memberId) };
  };

  test('a source and a sink copy a file through a topic, also when the coordinator is killed', async () => {
    const file = 'org.apache.kafka.connect.file.FileStream';
    await workers.create('source', {
      'connector.class': `${file}SourceConnector`,
      file: source,
      topic: 'lines',
      'exactly.once.support': 'required',
    });
    await workers.create('sink', { 'connector.class': `${file}SinkConnector`, file: sink, topics: 'lines' });
    write();
    await eventually(copied).toBe(written);
    await eventually(group).toMatchObject({ state: 'Stable', members: { length: WORKERS } });
    const before = await group();
    for (let times = 0; times < KILLS; times++) {
      const { controllerId = -1 } = await cluster.client.admin().describeCluster();
      await cluster.local.node(controllerId).end('kill');
      write();
      await eventually(copied).toBe(written);
      await cluster.local.start(controllerId);
    }
    await eventually(group).toEqual(before);
  }, 300_000);
});
