/** Decides which record `consumer.run` handles next. It does no I/O. */

import { assert } from '../../platform/assert.ts';

export interface OrderedTask {
  /** Increases with each added task. */
  readonly sequence: number;
  /** Tasks with the same ordering key run one at a time, in order. Undefined imposes no order. */
  readonly orderingKey: string | undefined;
}

/** A queue that returns the oldest task whose predecessors with the same ordering key have finished. */
export class OrderedTasks<Task extends OrderedTask> {
  /** The tasks that may start, oldest first. */
  readonly #ready: Task[] = [];
  /** For each ordering key with a ready or running task, the tasks that wait behind that task. */
  readonly #blocked = new Map<string, Task[]>();

  get readyCount(): number {
    return this.#ready.length;
  }

  add(task: Task): void {
    const { orderingKey } = task;
    if (orderingKey !== undefined) {
      const blocked = this.#blocked.get(orderingKey);
      if (blocked) {
        blocked.push(task);
        return;
      }
      this.#blocked.set(orderingKey, []);
    }
    this.#ready.push(task);
  }

  /** Removes and returns the next task to start. The caller must pass it to `finish` later. */
  take(): Task | undefined {
    return this.#ready.shift();
  }

  /** Unblocks the next task with the same ordering key. */
  finish({ orderingKey }: Task): void {
    if (orderingKey === undefined) return;
    const blocked = this.#blocked.get(orderingKey);
    assert(blocked, 'a task holds its ordering key until it finishes');
    const next = blocked.shift();
    if (next === undefined) {
      this.#blocked.delete(orderingKey);
      return;
    }
    // Older tasks go first, because the oldest unfinished record holds back the committed offset.
    const index = this.#ready.findIndex(({ sequence }) => sequence > next.sequence);
    this.#ready.splice(index < 0 ? this.#ready.length : index, 0, next);
  }
}
