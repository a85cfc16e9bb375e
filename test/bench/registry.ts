/**
 * `make bench ONLY=registry`: measures startup time, lookup latency and memory of a registry with 10,000
 * schemas on three nodes, and the overhead of a serializer in a producer.
 */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Odradek } from '../../src/client/node.ts';
import { guidOf } from '../../src/schemas/registry/guid.ts';
import { schemaRecord } from '../../src/schemas/registry/records.ts';
import type { RegisteredSchema } from '../../src/schemas/registry/schema.ts';
import { avro, jsonSchema, protobuf } from '../../src/schemas/serdes/index.ts';
import { requestsAtPace } from './paced-requests.ts';
import { serdeUs, serializerCost } from './serializer-cost.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const SCHEMAS = 10_000;
const fields = Array.from({ length: 10 }, (_, index) => ({ name: `field${index}`, type: 'long' }));
const LOOKUPS_PER_S = 2_000;
const LOOKUP_S = 5;
const GOALS = { readyMs: 1_000, p99Ms: 5, megabytes: 60, share: 0.15 };

const { cluster } = await temporaryCluster();
await cluster.up();
await using client = new Odradek({ bootstrap: cluster.bootstrap });

const node = cluster.node(1);
await node.end('stop');
await cluster.start(1);
const emptyBytes = await settledBytes();
await client.admin().createTopic({ name: '_schemas', configs: { 'cleanup.policy': 'compact' } });
const records = Array.from({ length: SCHEMAS }, (_, index) => schemaRecord(registered(index + 1)));
await client.producer().sendMany(records.map((record) => ({ topic: '_schemas', partition: 0, ...record })));
await node.end('stop');
await cluster.start(1);
const startedMs = performance.now();
const registryPath = '/registry/schemas/ids';
await requestsAtPace({ port: node.port, perSecond: 1, seconds: 1, path: () => `${registryPath}/${SCHEMAS}` });
const readyMs = performance.now() - startedMs;
const megabytes = ((await settledBytes()) - emptyBytes) / 1e6;
const lookUp = () =>
  requestsAtPace({
    port: node.port,
    perSecond: LOOKUPS_PER_S,
    seconds: LOOKUP_S,
    path: (n) => `${registryPath}/${1 + (n % SCHEMAS)}`,
  });
// Warm up the JIT compiler.
await lookUp();
const beforeMs = cpuMs();
const runs = [await lookUp(), await lookUp(), await lookUp()];
const cpuUs = (1000 * (cpuMs() - beforeMs)) / (runs.length * LOOKUPS_PER_S * LOOKUP_S);
/** Returns the median of a quantile across the runs. */
const quantile = (share: number) => {
  const ofRuns = runs.map((took) => took[Math.floor(took.length * share)] ?? Number.NaN);
  return ofRuns.sort((a, b) => a - b)[1]?.toFixed(1);
};
const serde = avro({ registry: node.registryUrl, schema: { type: 'record', name: 'Produced', fields } });
const values = Array.from({ length: 1_000 }, (_, index) =>
  Object.fromEntries(fields.map(({ name }, at) => [name, 1000 ** (at % 4) + index])),
);
const cost = await serializerCost(client, serde, values);
const properties = Object.fromEntries(fields.map(({ name }) => [name, { type: 'integer' }]));
const message = `message Produced { ${fields.map(({ name }, at) => `int64 ${name} = ${at + 1};`).join(' ')} }`;
const { registryUrl: registry } = node;
const ofLanguages = {
  Avro: await serdeUs(serde, values),
  'JSON Schema': await serdeUs(
    jsonSchema({ registry, schema: { properties }, subject: () => 'json' }),
    values,
  ),
  Protobuf: await serdeUs(
    protobuf({ registry, schema: `syntax = "proto3"; ${message}`, subject: () => 'protobuf' }),
    values.map((value) =>
      Object.fromEntries(Object.entries(value).map(([name, long]) => [name, BigInt(long)])),
    ),
  ),
};

console.log(`${SCHEMAS} schemas: the last one is found ${readyMs.toFixed(0)} ms after the node is ready`);
console.log(
  `lookups at ${LOOKUPS_PER_S}/s: median ${quantile(0.5)} ms, p99 ${quantile(0.99)} ms; ${cpuUs.toFixed(0)} µs of CPU each`,
);
console.log(`memory: ${megabytes.toFixed(0)} MB more than without schemas`);
console.log(
  `a producer with the Avro serializer: ${(100 * cost.share).toFixed(0)} % fewer records/s, ${cost.cpuUs.toFixed(2)} µs of CPU more for each`,
);
for (const [language, [write, read]] of Object.entries(ofLanguages))
  console.log(
    `${language} alone: ${write.toFixed(2)} µs to serialize a value, ${read.toFixed(2)} µs to deserialize it`,
  );
console.log(
  `(goals: ${GOALS.readyMs} ms, ${GOALS.p99Ms} ms, ${GOALS.megabytes} MB, ${100 * GOALS.share} % less)`,
);
process.exit(0);

function registered(id: number): RegisteredSchema {
  const text = JSON.stringify({ type: 'record', name: `Record${id}`, namespace: 'bench', fields });
  const schema = { type: 'AVRO' as const, text, references: [] };
  return { ...schema, subject: `topic${id}-value`, version: 1, id, guid: guidOf(schema), isDeleted: false };
}

async function settledBytes(): Promise<number> {
  await sleep(5_000);
  const status = readFileSync(`/proc/${node.pid}/status`, 'utf8');
  return Number(/VmRSS:\s+(\d+) kB/.exec(status)?.[1]) * 1024;
}

/** CPU time of the node so far. The kernel counts it in hundredths of a second. */
function cpuMs(): number {
  const fields = readFileSync(`/proc/${node.pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? [];
  return 10 * (Number(fields[11]) + Number(fields[12]));
}
