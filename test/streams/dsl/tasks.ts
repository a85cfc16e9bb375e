/** Runs the tasks of a topology by hand, for tests that choose the order of delivery or interrupt a task. */

import { text } from '../../../src/core/client/serde.ts';
import { topologyOf } from '../../../src/streams/dsl/builder.ts';
import { StreamsBuilder } from '../../../src/streams/index.ts';
import { MemoryBackend, MemoryBudget } from '../../../src/streams/state/backend.ts';
import type { RawRecord, TaskHost } from '../../../src/streams/topology/types.ts';

/** Each subtopology has one task. Records of different keys may overtake each other, as in different partitions. */
export function tasksOf(build: (app: StreamsBuilder) => void, views: boolean) {
  const app = new StreamsBuilder('app', { views });
  build(app);
  const { subtopologies } = topologyOf(app);
  const budget = new MemoryBudget(Number.POSITIVE_INFINITY);
  const backends = new Map<string, MemoryBackend>();
  const written: RawRecord[] = [];
  const control = { yields: false, warnings: [] as unknown[], now: 0 };
  const send: TaskHost['send'] = (topic, key, value, timestamp, headers) =>
    void written.push({ topic, key, value, timestamp, headers, partition: 0, offset: written.length });
  const host = {
    partition: 0,
    semantics: 2,
    budget,
    views: { isOn: views },
    inputs: new Map(),
    isMigrated: false,
    timestampAheadMsMax: Number.POSITIVE_INFINITY,
    partitionCount: () => 1,
    shouldYield: () => control.yields,
    isCaughtUp: () => true,
    backend: (name: string) =>
      backends.get(name) ??
      backends.set(name, new MemoryBackend(name, new MemoryBudget(Number.POSITIVE_INFINITY))).get(name),
    wallMs: () => control.now,
    send,
    fail: (error: unknown) => {
      throw error;
    },
    dropped: (...warning: unknown[]) => control.warnings.push(warning),
    wake: () => {},
  } as unknown as TaskHost;
  let tasks = subtopologies.map((each) => each.createTask(host));
  const taskOf = (topic: string) =>
    tasks[
      subtopologies.findIndex(
        (each) =>
          each.sourceTopics.includes(topic) ||
          each.repartitionSourceTopics.some(({ name }) => name === topic),
      )
    ];
  const delivered = new Set<RawRecord>();
  const deliver = (record: RawRecord): void => {
    delivered.add(record);
    taskOf(record.topic).process({ ...record });
  };
  const commit = (): boolean => tasks.every((task) => task.flush(false) && (task.committed() ?? true));
  const pending = () =>
    written.filter((record) => record.topic.endsWith('-repartition') && !delivered.has(record));
  return {
    control,
    budget,
    backends,
    written,
    taskOf,
    deliver,
    commit,
    pending,
    input: (topic: string, key: string, value: unknown, timestamp = 0): void =>
      deliver({
        topic,
        key: Buffer.from(key),
        value: value === null ? null : Buffer.from(JSON.stringify(value)),
        timestamp,
        headers: [],
        partition: 0,
        offset: 0,
      }),
    settle(): void {
      do {
        for (const record of pending()) deliver(record);
        for (const task of tasks) while (!task.advance());
      } while (pending().length > 0);
    },
    restart(): void {
      for (const task of tasks) task.close();
      tasks = subtopologies.map((each) => each.createTask(host));
    },
    changes: (topic: string): [string | null, unknown][] =>
      written
        .filter((record) => record.topic === topic)
        .map(({ key, value }) => [text(key), JSON.parse(text(value) ?? 'null')]),
  };
}
