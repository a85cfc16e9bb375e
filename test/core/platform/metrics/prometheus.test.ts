import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { PrometheusMeter } from '../../../../src/core/platform/metrics/prometheus.ts';
import type { Metric } from '../../../../src/core/platform/ports.ts';

const clock = { monotonicMs: () => 0 };
const SIZE: Metric = { name: 'size', type: 'gauge', labels: ['topic', 'partition'], help: 'Bytes' };
const COUNT: Metric = { name: 'count', type: 'gauge', help: 'How many' };

const linesOf = (body: string) => body.split('\n').filter((line) => line !== '' && !line.startsWith('#'));

test('each scrape shows the current series after additions, removals and reordering', async () => {
  const series = fc.uniqueArray(
    fc.record({ topic: fc.constantFrom('a', 'b', 'q"\\\n'), partition: fc.nat(4), value: fc.integer() }),
    { selector: ({ topic, partition }) => `${topic} ${partition}`, maxLength: 8 },
  );
  const escaped = (text: string) =>
    text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n').replaceAll('"', '\\"');
  await fc.assert(
    fc.property(fc.array(series, { maxLength: 6 }), async (scrapes) => {
      const meter = new PrometheusMeter(clock);
      let now: (typeof scrapes)[number] = [];
      meter.onScrape((sample) => {
        for (const { topic, partition, value } of now) sample(SIZE, value, topic, String(partition));
        sample(COUNT, now.length);
      });
      for (now of scrapes) {
        const shown = now.map(
          ({ topic, partition, value }) =>
            `size{topic="${escaped(topic)}",partition="${partition}"} ${value}`,
        );
        expect(linesOf((await meter.scrape()).body).sort()).toEqual([...shown, `count ${now.length}`].sort());
      }
    }),
  );
});

test('concurrent scrapes share one result without duplicate series', async () => {
  const meter = new PrometheusMeter(clock);
  let collected = 0;
  meter.onScrape(async (sample) => {
    await Promise.resolve();
    collected += 1;
    sample(COUNT, collected);
  });
  const bodies = await Promise.all([meter.scrape(), meter.scrape()]);
  expect(bodies.map(({ body }) => linesOf(body))).toEqual([['count 1'], ['count 1']]);
  expect(linesOf((await meter.scrape()).body)).toEqual(['count 2']);
});

test('a failed scrape does not affect the next', async () => {
  const meter = new PrometheusMeter(clock);
  let fails = true;
  meter.onScrape((sample) => {
    if (fails) throw new Error('no');
    sample(COUNT, 1);
  });
  await expect(meter.scrape()).rejects.toThrow('no');
  fails = false;
  expect(linesOf((await meter.scrape()).body)).toEqual(['count 1']);
});

test('renders the text exposition format, with escapes, cumulative buckets and non-finite values', async () => {
  const meter = new PrometheusMeter(clock);
  meter.counter({ name: 'calls_total', type: 'counter', help: 'a\\b\n"c"' }).add(2);
  const latency: Metric = { name: 'wait', type: 'histogram', help: 'Wait', labels: ['api'], buckets: [1] };
  for (const value of [1, 2.5]) meter.histogram(latency, 'x').observe(value);
  meter.onScrape((sample) => {
    sample(SIZE, Number.POSITIVE_INFINITY, 'a', '0');
    sample(SIZE, Number.NEGATIVE_INFINITY, 'a', '1');
    sample(SIZE, Number.NaN, 'a');
  });
  expect(await meter.scrape()).toEqual({
    contentType: 'text/plain; version=0.0.4; charset=utf-8',
    body: String.raw`# HELP calls_total a\\b\n"c"
# TYPE calls_total counter
calls_total 2

# HELP wait Wait
# TYPE wait histogram
wait_bucket{le="1",api="x"} 1
wait_bucket{le="+Inf",api="x"} 2
wait_sum{api="x"} 3.5
wait_count{api="x"} 2

# HELP size Bytes
# TYPE size gauge
size{topic="a",partition="0"} +Inf
size{topic="a",partition="1"} -Inf
size{topic="a",partition=""} NaN
`,
  });
});
