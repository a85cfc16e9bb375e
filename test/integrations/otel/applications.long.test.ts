import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { openTelemetry } from '../../../src/integrations/otel/index.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { pythonWith } from '../../compat/client-packages.ts';
import { spans, useSdk } from './support.ts';

const run = promisify(execFile);
const python = pythonWith(
  'kafka-python',
  '2.2.15',
  'kafka',
  'opentelemetry-instrumentation-kafka-python==0.66b1',
  'opentelemetry-sdk==1.*',
);

/** Replies to one record. Only the instrumentation reads and writes headers. */
const PYTHON_SERVICE = `
import sys, kafka
from opentelemetry import trace
from opentelemetry.instrumentation.kafka import KafkaInstrumentor
from opentelemetry.sdk.trace import TracerProvider

trace.set_tracer_provider(TracerProvider())
received = []
KafkaInstrumentor().instrument(consume_hook=lambda span, *rest: received.append(span))
next(kafka.KafkaConsumer('questions', bootstrap_servers=sys.argv[1], auto_offset_reset='earliest'))
with trace.use_span(received[0]):
    kafka.KafkaProducer(bootstrap_servers=sys.argv[1]).send('replies', b'42').get()
print(trace.format_span_id(received[0].parent.span_id))`;

let cluster: TestCluster;

useSdk();
beforeAll(async () => {
  cluster = await startCluster();
});
afterAll(() => cluster.stop());

test.skipIf(!python)(
  'a trace continues into an instrumented Python service and back (needs PyPI)',
  async () => {
    const client = cluster.client({ tracing: openTelemetry() });
    for (const name of ['questions', 'replies']) await client.admin().createTopic({ name, partitions: 1 });
    await client.producer().send({ topic: 'questions', value: '?' });
    const { stdout } = await run(python as string, ['-c', PYTHON_SERVICE, cluster.kafkaBootstrap], {
      timeout: 50_000,
    });
    const consumer = client.consumer({ from: 'earliest' });
    await consumer.assign('replies');
    for await (const _ of consumer) break;
    const sent = spans('send questions')[0]?.spanContext();
    expect(stdout.trim()).toBe(sent?.spanId);
    expect(spans('process replies')[0]?.spanContext().traceId).toBe(sent?.traceId);
  },
);

test.each(['module', 'commonjs'])('the program of the guide prints one trace as %s', async (type) => {
  const [, written = ''] = /^```js\n(.*?)^```$/ms.exec(readFileSync('docs/guides/tracing.md', 'utf8')) ?? [];
  let program = written.replace('ws://127.0.0.1:7001', cluster.bootstrap);
  if (type === 'commonjs') program = program.replace(/^import (.*) from (.*);/gm, 'const $1 = require($2);');
  const env = { ...process.env, FORCE_COLOR: '0' };
  const { stdout } = await run(process.execPath, [`--input-type=${type}`, '--eval', program], { env });
  expect(stdout.match(/(?<=^ {2}name: ')[^']+/gm)?.sort()).toEqual([
    'process thumbnails',
    'send thumbnails',
    'send thumbnails.replies',
  ]);
  expect(new Set(stdout.match(/traceId: '\w+'/g)).size).toBe(1);
});

test('only odradek/otel imports the optional peer, and it imports nothing else', async () => {
  const importsOf = async (...entryPoints: string[]) => {
    const { metafile } = await build({
      entryPoints,
      bundle: true,
      packages: 'external',
      format: 'esm',
      write: false,
      outdir: 'unused',
      metafile: true,
    });
    return new Set(Object.values(metafile.outputs).flatMap(({ imports }) => imports.map(({ path }) => path)));
  };
  expect(await importsOf('dist/otel/index.js')).toEqual(new Set(['@opentelemetry/api']));
  expect(
    await importsOf(
      'dist/client/node.js',
      'dist/streams/index.js',
      'dist/browser/odradek.js',
      'dist/workerd/odradek.js',
    ),
  ).not.toContain('@opentelemetry/api');
});
