/**
 * `make bench ONLY=bulk [PARTS=plain,tls,lz4,zstd,gzip] [NODES=1] [PARTITIONS=6] [BEFORE=path]`: measures the bulk
 * produce load that the nodes accept, and how much of their CPU time is on the main thread. The producer sends the same
 * batches of JSON records again and again over Kafka's protocol, which leaves the cores to the nodes. All sizes are
 * those of uncompressed records. `BEFORE` is another built checkout to compare with. Requires Linux.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { percentile } from '../../chaos/real/pauses.ts';
import { markdownTable } from '../../docs/generate/markdown.ts';
import { makeCertificate } from '../../src/cli/cluster/certificates.ts';
import { Odradek } from '../../src/client/node.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { nodeClock } from '../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../src/core/platform/time/timers.ts';
import { COMPRESSION, loadCompressor, setCodecLoader } from '../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../src/core/protocol/codecs/native.ts';
import { errorFor } from '../../src/core/protocol/errors/errors.ts';
import { Metadata } from '../../src/core/protocol/messages/metadata.ts';
import { Produce } from '../../src/core/protocol/messages/produce.ts';
import { RecordBatchBuilder } from '../../src/core/protocol/records/record-batch-builder.ts';
import { KafkaClient } from '../../src/core/transport/kafka/kafka-client.ts';
import { figureText } from './compare/table.ts';
import { jsonValue } from './json-value.ts';
import { clusterOf, costsOf } from './node-costs.ts';
import { settings } from './settings.ts';

const options = settings(['parts', 'nodes', 'partitions', 'before']);

const PARTS = { plain: 'none', tls: 'none', lz4: 'lz4', zstd: 'zstd', gzip: 'gzip' } as const;
type Part = keyof typeof PARTS;

const BATCH_BYTES = 2 ** 16;
const RECORD_BYTES = 1024;
/** The defaults of Java's producer. */
const [IN_FLIGHT, REQUEST_BATCHES_MAX] = [5, 2 ** 20 / BATCH_BYTES];
const ROUND_MS = 700;
const WARM_UPS = 3;
const ROUNDS = 3;
const TITLES = ['MB/s', 'CPU, s/GB', 'Main threads, s/GB', "Producer's CPU, s/GB"];

const dir = mkdtempSync(join(tmpdir(), 'odradek-bulk-'));
process.on('exit', () => rmSync(dir, { recursive: true, force: true }));
const { certFile, keyFile } = makeCertificate(dir);
process.env.ODRADEK_SECURITY_TLS_CERT_FILE = certFile;
process.env.ODRADEK_SECURITY_TLS_KEY_FILE = keyFile;
process.env.ODRADEK_SECURITY_TLS_MODE = 'allowed';
setCodecLoader(nodeCodecs(silentLogger));

function connect(host: string, port: number, isEncrypted: boolean): KafkaClient {
  const tls = isEncrypted ? { ca: readFileSync(certFile, 'utf8') } : undefined;
  const ports = { clock: nodeClock, timers: nodeTimers, logger: silentLogger };
  return new KafkaClient({ ...ports, host, port, tls, clientId: 'bulk', login: undefined, versionsMin: {} });
}

interface Cluster {
  readonly name: string;
  readonly pids: readonly number[];
  readonly topicId: string;
  readonly leaders: readonly { host: string; port: number; partitions: readonly number[] }[];
}

async function start(checkout: string): Promise<Cluster> {
  const { cluster, pids } = await clusterOf(checkout, Number(options.nodes || 1));
  const topic = { name: 'bulk', partitions: Number(options.partitions || 6) };
  await new Odradek({ bootstrap: cluster.bootstrap }).admin().createTopic(topic);
  const { hostname, port } = new URL(`kafka://${cluster.kafkaBootstrap.split(',')[0]}`);
  const everything = { topics: null, allowAutoTopicCreation: false, includeTopicAuthorizedOperations: false };
  const { brokers, topics } = await connect(hostname, Number(port), false).send(Metadata, everything, {
    timeoutMs: 10_000,
  });
  const found = topics.find(({ name }) => name === topic.name);
  if (!found) throw new Error('the metadata lacks the new topic');
  const leaders = brokers.map(({ nodeId, host, port }) => ({
    host,
    port,
    partitions: found.partitions.flatMap((each) => (each.leaderId === nodeId ? [each.partitionIndex] : [])),
  }));
  return { name: checkout === '.' ? 'Odradek' : checkout, pids, topicId: found.topicId, leaders };
}

async function batchOf(part: Part): Promise<{ bytes: Uint8Array; plainBytes: number }> {
  const compression = COMPRESSION[PARTS[part]];
  await loadCompressor(compression);
  const builder = new RecordBatchBuilder({ sizeBytesMax: BATCH_BYTES, compression });
  while (builder.tryAppend({ timestamp: Date.now(), key: null, value: jsonValue(RECORD_BYTES) }));
  return { plainBytes: builder.sizeBytes, bytes: builder.build() };
}

/** Produces for one round, and returns the number of batches. */
async function produce({ topicId, leaders }: Cluster, part: Part, batch: Uint8Array): Promise<number> {
  const endMs = performance.now() + ROUND_MS;
  let sent = 0;
  const toLeader = async ({ host, port, partitions }: Cluster['leaders'][number]) => {
    const client = connect(host, port, part === 'tls');
    let next = 0;
    const send = async () => {
      while (performance.now() < endMs) {
        const partitionData = partitions
          .slice(0, REQUEST_BATCHES_MAX)
          .map(() => ({ index: partitions[next++ % partitions.length] as number, records: [batch] }));
        const topicData = [{ topicId, partitionData }];
        const request = { transactionalId: null, acks: -1, timeoutMs: 30_000, topicData };
        const { responses } = await client.send(Produce, request, request);
        for (const { errorCode, errorMessage } of responses[0]?.partitionResponses ?? [])
          if (errorCode !== 0) throw errorFor(errorCode, errorMessage);
        sent += partitionData.length;
      }
    };
    await Promise.all(Array.from({ length: IN_FLIGHT }, send));
    client.close();
  };
  await Promise.all(leaders.filter(({ partitions }) => partitions.length > 0).map(toLeader));
  return sent;
}

const mainThreadSeconds = ({ pids }: Cluster): number =>
  pids.reduce((sum, pid) => sum + Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, 'utf8'), 10), 0) /
  1e9;

const parts = (options.parts ? options.parts.split(',') : Object.keys(PARTS)) as Part[];
if (!parts.every((part) => part in PARTS)) throw new Error(`PARTS is a list of: ${Object.keys(PARTS)}`);
const clusters = [await start('.')];
if (options.before) clusters.push(await start(options.before));

const rows: string[][] = [];
for (const part of parts) {
  const { bytes, plainBytes } = await batchOf(part);
  const rounds = clusters.map((): number[][] => []);
  for (let round = -WARM_UPS; round < ROUNDS; round++) {
    for (const [index, cluster] of clusters.entries()) {
      const [startMs, mainBefore, ownBefore] = [
        performance.now(),
        mainThreadSeconds(cluster),
        process.cpuUsage(),
      ];
      let gigabytes = 0;
      const [cpuMs = 0] = await costsOf(cluster.pids, async () => {
        gigabytes = ((await produce(cluster, part, bytes)) * plainBytes) / 1e9;
      });
      const { user, system } = process.cpuUsage(ownBefore);
      const seconds = [cpuMs / 1000, mainThreadSeconds(cluster) - mainBefore, (user + system) / 1e6];
      const rate = (1e6 * gigabytes) / (performance.now() - startMs);
      if (round >= 0) rounds[index]?.push([rate, ...seconds.map((each) => each / gigabytes)]);
    }
  }
  for (const [index, { name }] of clusters.entries()) {
    const column = (at: number) => (rounds[index] ?? []).map((figures) => figures[at] ?? 0);
    rows.push([part, name, ...TITLES.map((_, at) => figureText(percentile(column(at), 0.5)))]);
  }
}
console.log(markdownTable(['Load', 'Server', ...TITLES], rows));
process.exit();
