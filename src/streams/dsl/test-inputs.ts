/** The inputs of a consistent `TestDriver`, whose records wait for their turn as they do in a topic. */

import type { TaskCuts } from '../topology/time.ts';
import type { RawRecord, Task } from '../topology/types.ts';

interface Partition {
  readonly records: RawRecord[];
  next: number;
}

export class TestInputs {
  readonly #partitions: Map<string, Partition>;

  constructor(previous: TestInputs | undefined) {
    this.#partitions = previous ? previous.#partitions : new Map();
  }

  add(record: RawRecord): void {
    const id = `${record.topic}/${record.partition}`;
    const partition = this.#partitions.get(id) ?? { records: [], next: 0 };
    this.#partitions.set(id, partition);
    partition.records.push(record);
  }

  /** Gives a task all records that it accepts now. */
  feed(task: Task, partition: number): void {
    const cuts = task.cuts as TaskCuts;
    for (;;) {
      const heads = [...task.times.keys()].flatMap((topic) => {
        const input = this.#partitions.get(`${topic}/${partition}`);
        const head = input?.records[input.next];
        cuts.follow(topic, head?.offset ?? Number.POSITIVE_INFINITY);
        if (head) task.peek(head);
        return head ?? [];
      });
      const next = task.advance() && heads.find(({ topic }) => cuts.mayProcess(topic));
      if (!next) return;
      const input = this.#partitions.get(`${next.topic}/${partition}`) as Partition;
      if (++input.next === input.records.length) this.#partitions.delete(`${next.topic}/${partition}`);
      task.process(next);
    }
  }
}
