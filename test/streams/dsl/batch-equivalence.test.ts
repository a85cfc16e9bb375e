/** The operators alone, on many more generated topologies than the scenario `eventTime` can run on a cluster. */

import { expect, test } from 'vitest';
import { batchResults } from '../../../chaos/checker/event-time/batch.ts';
import { type Case, caseOf, END, type Event, partitionOf } from '../../../chaos/checker/event-time/cases.ts';
import { Prng } from '../../../chaos/sim/prng.ts';
import { defineTopology } from '../../../chaos/workloads/streams/event-time/topology.ts';
import { TestDriver } from '../../../src/streams/dsl/index.ts';

const SEEDS = Number(process.env.STREAM_SEEDS ?? 48);

interface Send {
  readonly topic: string;
  readonly records: { readonly key: string; readonly value: Event }[];
}

/** Returns the tables as a backlog, and then the streams: record by record, or one partition after another. */
function sendsOf({ topics, partitions }: Case, isBacklog: boolean): Send[] {
  const all = topics.map(({ name, kind, isRekeyed, events }) => ({
    topic: name,
    kind,
    records: events.map((value) => ({ key: isRekeyed ? `other-${value.key}` : value.key, value })),
  }));
  const streams = all.filter(({ kind }) => kind === 'stream');
  const backlog = streams.map(({ topic, records }) => ({
    topic,
    records: records.toSorted((a, b) => partitionOf(a.key, partitions) - partitionOf(b.key, partitions)),
  }));
  const live = streams.flatMap(({ topic, records }) => {
    let newest = 0;
    return records.map((record) => {
      newest = Math.max(newest, record.value.at);
      return { topic, records: [record], newest };
    });
  });
  return [
    ...all.filter(({ kind }) => kind !== 'stream'),
    ...(isBacklog ? backlog : live.sort((a, b) => a.newest - b.newest)),
    ...streams.map(({ topic }) => ({
      topic,
      records: Array.from({ length: 20 }, (_, i) => ({ key: `end${i}`, value: END })),
    })),
  ];
}

const textsOf = (events: readonly Event[]): string[] =>
  events.map(({ key, n, at }) => `${key}=${n} at ${at}`).sort();

test.each([
  ['event time', false, SEEDS],
  ['the order of records', true, SEEDS / 2],
])(
  'topologies that depend on %s give the results of a batch computation, with restarts',
  async (_, dependsOnOrder, seeds) => {
    for (let seed = 1; seed <= seeds; seed++) {
      const random = new Prng(`${seed}`);
      const generated = caseOf(random, seed, dependsOnOrder);
      // The driver takes a backlog for one topic at a time.
      const hasOneStream = generated.topics.filter(({ kind }) => kind === 'stream').length === 1;
      for (const isBacklog of hasOneStream ? [false, true] : [false]) {
        const driver = new TestDriver({ partitions: generated.partitions });
        defineTopology(driver, generated, '', async () => {}).to('out');
        for (const { topic, records } of sendsOf(generated, isBacklog)) {
          driver.send(topic, records);
          await driver.settle();
          if (random.chance(0.1)) driver.restart();
        }
        const results = driver
          .read<number>('out')
          .map(({ key, value, timestamp }) => ({ key: key ?? '', n: value ?? 0, at: timestamp }));
        const name = `seed ${seed}, ${isBacklog ? 'backlog' : 'live'}: ${JSON.stringify(generated.steps)}`;
        expect(driver.metrics().recordsLate, name).toBe(0);
        expect(textsOf(results), name).toEqual(textsOf(batchResults(generated)));
      }
    }
  },
);
