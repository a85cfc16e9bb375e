/**
 * Compares every window and join with Kafka Streams' TopologyTestDriver: keys, values, timestamps and order after
 * each input. Our side also restarts from its changelogs at random. SEED and RUNS select other and more inputs.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { beforeAll, describe, expect, test } from 'vitest';
import {
  fold,
  hopping,
  type Stream,
  session,
  sliding,
  TestDriver,
  tumbling,
  type Window,
} from '../../../src/streams/dsl/index.ts';
import { hasJava, kafkaClassPath } from '../../compat/kafka-jars.ts';
import { QUICK_JVM } from '../../counterparts/java.ts';

const RUNS = Number(process.env.RUNS ?? 6);
const INPUTS = 80;

interface Sizes {
  readonly ms: number;
  readonly every: number;
  readonly grace: number;
}
type Define = (app: TestDriver, sizes: Sizes) => Stream<unknown>;

const isOuter = (name: string) => /^stream-(left|outer)/.test(name);
const pair = (left: unknown, right: unknown) => `${left}+${right}`;
const on = (value: string) => (value[0] === '_' ? null : value[0]);
const append = fold<unknown, string>({
  initial: '',
  add: (all, value) => all + value,
  merge: (a, b) => a + b,
  subtract: (all, value) => `${all}-${value}`,
});
const stream = (app: TestDriver, topic = 'l') => app.stream<string>(topic, { tombstones: true });

const TOPOLOGIES: Record<string, Define> = {
  aggregate: (app) => stream(app).groupByKey().aggregate('s', append).toStream(),
  regroup: (app) => app.table<string>('l').groupBy(on).aggregate('s', append).toStream(),
  'table-filter': (app) =>
    app
      .table<string>('l')
      .filter((value) => value[0] !== 'a')
      .map((value) => `${value}!`)
      .toStream(),
};
const WINDOWS: Record<string, (sizes: Sizes) => Window> = {
  tumbling: ({ ms, grace }) => tumbling({ ms, grace }),
  hopping,
  sliding: ({ ms, grace }) => sliding({ ms, grace }),
  session: ({ ms, grace }) => session({ ms, grace }),
};
for (const [name, window] of Object.entries(WINDOWS)) {
  const windows = (app: TestDriver, sizes: Sizes) =>
    stream(app).groupByKey().window(window(sizes)).aggregate('s', append);
  TOPOLOGIES[name] = (app, sizes) =>
    windows(app, sizes)
      .updates()
      .map((result) => result?.value);
  TOPOLOGIES[`${name}-final`] = (app, sizes) =>
    windows(app, sizes)
      .final()
      .map((result) => result.value);
}
for (const name of ['join', 'leftJoin', 'outerJoin']) {
  const kind = name as 'join';
  TOPOLOGIES[`stream-${kind}`] = (app, { ms, grace }) =>
    stream(app)[kind]('s', stream(app, 'r'), pair, { within: ms, grace });
  TOPOLOGIES[`table-${kind}`] = (app) => app.table('l')[kind]('s', app.table('r'), pair).toStream();
  if (name === 'outerJoin') continue;
  TOPOLOGIES[`lookup-${kind}`] = (app) => stream(app)[kind]('s', app.table('r'), pair, { table: 'loaded' });
  TOPOLOGIES[`as-of-${kind}`] = (app) => stream(app)[kind]('s', app.table('r'), pair, { grace: { days: 1 } });
  TOPOLOGIES[`global-${kind}`] = (app) => stream(app)[kind]('s', app.globalTable('r'), pair, { on });
  TOPOLOGIES[`table-foreign-${kind}`] = (app) =>
    app.table<string>('l')[kind]('s', app.table('r'), pair, { on }).toStream();
}

const step = fc.record({
  topic: fc.constantFrom('l', 'r'),
  key: fc.constantFrom(...'aaaabbbcc', null),
  value: fc.constantFrom(...'aabbcc_', null),
  advance: fc.constantFrom(0, 0, 1, 1, 2, 3, 5, 14),
  delay: fc.oneof(fc.constant(0), fc.nat(6), fc.nat(35)),
  restart: fc.constantFrom(false, false, false, true),
});
const draws = await fc.sample(
  fc.noBias(
    fc.record({
      ms: fc.integer({ min: 2, max: 12 }),
      every: fc.nat(),
      steps: fc.array(step, { minLength: INPUTS, maxLength: INPUTS }),
    }),
  ),
  { numRuns: RUNS },
);

/**
 * Returns true if a record that is so far behind stream time meets a deliberate difference, as listed in
 * docs/reference/streams.md. operators.test.ts covers these records.
 */
function differs(name: string, { ms, grace }: Sizes, behind: number): boolean {
  if (name === 'session-final') return behind > grace;
  if (name.startsWith('sliding')) return behind > grace && behind <= ms + grace;
  return isOuter(name) && behind > ms && behind <= ms + grace;
}

const scenarios = Object.keys(TOPOLOGIES).flatMap((name) =>
  draws.map(({ ms, every, steps }, run) => {
    const sizes = { ms, every: 1 + (every % ms), grace: [0, 5, 20][run % 3] };
    let now = name.startsWith('sliding') ? 100 : 0;
    let streamTime = 0;
    const inputs = steps.map(({ topic, key, value, advance, delay, restart }, i) => {
      now += advance;
      let timestamp = Math.max(0, now - delay);
      while (differs(name, sizes, streamTime - timestamp)) timestamp++;
      // A record that a window ignores still advances our watermark, but not Kafka's stream time.
      const isIgnored = name.split('-')[0] in WINDOWS && (!key || (!value && name.startsWith('sliding')));
      if (isIgnored) timestamp = Math.min(timestamp, streamTime);
      streamTime = Math.max(streamTime, timestamp);
      return { topic: /join/i.test(name) ? topic : 'l', key, value: value && value + i, timestamp, restart };
    });
    inputs.push({ topic: 'l', key: 'z', value: `z${INPUTS}`, timestamp: now + 1000, restart: true });
    const line = [
      `${name} ${ms} ${sizes.every} ${sizes.grace}`,
      ...inputs.map((r) => `${r.topic} ${r.key} ${r.value} ${r.timestamp}`),
    ].join(';');
    return { name, sizes, inputs, line };
  }),
);

function runOurs({ name, sizes, inputs }: (typeof scenarios)[number]): string[] {
  const driver = new TestDriver();
  TOPOLOGIES[name](driver, sizes).to('out');
  return inputs.flatMap((input, i) => {
    if (input.restart) driver.restart();
    driver.send(input.topic, input);
    return driver.read('out').map(({ key, value, timestamp }) => `${i} ${key} ${value} ${timestamp}`);
  });
}

function runKafka(lines: readonly string[]): string[][] {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-oracle-'));
  try {
    const args = [...QUICK_JVM, '-cp', kafkaClassPath(), join(import.meta.dirname, 'Oracle.java'), directory];
    const output = execFileSync('java', args, {
      input: lines.join('\n'),
      encoding: 'utf8',
      maxBuffer: 2 ** 28,
      stdio: 'pipe',
    });
    return output.split('\n').map((line) => line.split(';').slice(0, -1));
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Kafka can emit an update of a sliding window twice, and tombstones for rows that do not exist. */
function withoutRedundant(name: string, results: string[]): string[] {
  if (name === 'sliding') return results.filter((result, i) => result !== results[i - 1]);
  if (!name.startsWith('table')) return results;
  const present = new Set<string>();
  return results.filter((result) => {
    const [, key, value] = result.split(' ');
    return value === 'null' ? present.delete(key) : present.add(key);
  });
}

/**
 * Kafka can emit an unmatched record some inputs after its window has closed, or not at all if a late partner
 * arrives in between. Ours must come with exactly the input that closes the window.
 */
function compareOuterJoin(
  { inputs, sizes, line }: (typeof scenarios)[number],
  ours: string[],
  kafka: string[],
): void {
  const valuesOf = (result: string) =>
    result
      .split(' ')[2]
      .split('+')
      .filter((value) => value !== 'null');
  const inputOf = (result: string) => Number.parseInt(result, 10);
  const waited = (result: string) => !valuesOf(result).includes(`${inputs[inputOf(result)].value}`);
  const immediate = (results: string[]) => results.filter((result) => !waited(result));
  expect(immediate(ours), line).toEqual(immediate(kafka));

  const matchedAt = (result: string) =>
    immediate(kafka).find((other) => valuesOf(other).includes(valuesOf(result)[0]));
  const unmatched = (results: string[]) =>
    results
      .filter((result) => waited(result) && !matchedAt(result))
      .map((result) => result.replace(/^\d+/, ''));
  expect(unmatched(ours), line).toEqual(unmatched(kafka));
  for (const result of ours.filter(waited)) {
    const closesAfter = Number(result.split(' ')[3]) + sizes.ms + sizes.grace;
    expect(inputOf(result), line).toBe(inputs.findIndex(({ timestamp }) => timestamp > closesAfter));
    expect(inputOf(result), line).toBeLessThanOrEqual(inputOf(matchedAt(result) ?? result));
  }
}

describe.skipIf(!hasJava)('the same results as Kafka Streams (needs java and maven)', () => {
  let kafka: string[][];
  beforeAll(() => {
    kafka = runKafka(scenarios.map(({ line }) => line));
  }, 300_000);

  test.each(Object.keys(TOPOLOGIES))('%s', (name) => {
    for (const [i, scenario] of scenarios.entries()) {
      if (scenario.name !== name) continue;
      const expected = withoutRedundant(name, kafka[i]);
      if (isOuter(name)) compareOuterJoin(scenario, runOurs(scenario), expected);
      else expect(runOurs(scenario), scenario.line).toEqual(expected);
    }
    expect(kafka.filter((_, i) => scenarios[i]?.name === name).flat().length).toBeGreaterThan(RUNS);
  });
});
