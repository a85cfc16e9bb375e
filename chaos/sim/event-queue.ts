import type { SimEvent } from './event.ts';

/**
 * A binary heap ordered by (deadline, id), so simultaneous events run in the order they were scheduled. Most
 * timers are cancelled early. They are removed at once, which keeps the heap within the CPU cache and lets
 * their callbacks be garbage-collected.
 */
export class EventQueue {
  readonly #heap: SimEvent[] = [];

  get size(): number {
    return this.#heap.length;
  }

  peek(): SimEvent | undefined {
    return this.#heap[0];
  }

  push(event: SimEvent): void {
    this.#heap.push(event);
    this.#rise(event, this.#heap.length - 1);
  }

  pop(): SimEvent | undefined {
    const first = this.#heap[0];
    if (first !== undefined) this.remove(first);
    return first;
  }

  /** Removes an event if it is still queued. */
  remove(event: SimEvent): void {
    const { index } = event;
    if (index < 0) return;
    event.index = -1;
    const last = this.#heap.pop();
    if (last === undefined || last === event) return;
    if (index > 0 && before(last, event)) this.#rise(last, index);
    else this.#sink(last, index);
  }

  /** Sifts an event up from position `at`. */
  #rise(event: SimEvent, at: number): void {
    const heap = this.#heap;
    let index = at;
    while (index > 0) {
      const parentIndex = (index - 1) >> 1;
      const parent = heap[parentIndex];
      if (parent === undefined || !before(event, parent)) break;
      heap[index] = parent;
      parent.index = index;
      index = parentIndex;
    }
    heap[index] = event;
    event.index = index;
  }

  /** Sifts an event down from position `at`. */
  #sink(event: SimEvent, at: number): void {
    const heap = this.#heap;
    let index = at;
    for (;;) {
      let childIndex = 2 * index + 1;
      let child = heap[childIndex];
      const right = heap[childIndex + 1];
      if (child !== undefined && right !== undefined && before(right, child)) {
        childIndex += 1;
        child = right;
      }
      if (child === undefined || !before(child, event)) break;
      heap[index] = child;
      child.index = index;
      index = childIndex;
    }
    heap[index] = event;
    event.index = index;
  }
}

function before(left: SimEvent, right: SimEvent): boolean {
  return left.atMs < right.atMs || (left.atMs === right.atMs && left.id < right.id);
}
