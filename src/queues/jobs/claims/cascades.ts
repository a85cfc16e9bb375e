/**
 * The work that a removal has left, as a stack of tasks. It is stored only if it exceeds its request's slice. The
 * calls that concern its jobs then wait until the stack is empty, and `overtaking.ts` lets the others pass.
 */

import * as z from 'zod';
import { jobKeyOf } from '../../protocol/job-tracking.ts';
import type { Ranked } from './ranked-list.ts';
import { StoredMap, type StoredMaps } from './stored-maps.ts';

const change = z.enum(['removed', 'orphaned', 'idle']);
const task = z.discriminatedUnion('type', [
  /** Applies a change to the children of a removed job, and deletes its links. With `prev`, its event follows. */
  z.object({
    type: z.literal('children'),
    id: z.string(),
    token: z.string(),
    change,
    prev: z.string().optional(),
    hasKeptChild: z.boolean().optional(),
  }),
  /** Removes the idle children of a job that stays. The first `skipped` of its pending children are done. */
  z.object({ type: z.literal('idle'), id: z.string(), skipped: z.int().min(0) }),
  /** The rest of a message from a parent in another queue. */
  z.object({ type: z.literal('parent'), parent: z.string(), ids: z.array(z.string()), change }),
  /** Removes a parent whose last child was discarded. */
  z.object({ type: z.literal('discard'), id: z.string() }),
  z.object({ type: z.literal('trimLog'), token: z.string(), keep: z.number().min(0) }),
]);
export type Task<Type = string> = Extract<z.infer<typeof task>, { type: Type }>;

/** A higher stack is not searched for the jobs that it affects. */
const SEARCHED_TASKS_MAX = 200;

export class Cascades {
  /** The steps since the last records were taken. Each handles one job or log line. */
  steps = 0;
  /** Grows whenever tasks are stored, which shows whether a call has left any. */
  saves = 0;
  /** The waiting jobs before this place belong to the stored tasks, so claims need not read them again. */
  skippedUntil: Pick<Ranked, 'rank' | 'order'> | undefined;
  /** The bottom of the stack, by height. */
  readonly #stored: StoredMap<Task>;
  readonly #top: Task[] = [];
  readonly #added: Task[] = [];
  /** Valid until the stored tasks change. */
  #subjects: { readonly keys: ReadonlySet<string> | undefined } | undefined;

  constructor(maps: StoredMaps) {
    this.#stored = new StoredMap(maps, 'cascade', task, {
      orderOf: (key) => (/^\d{1,15}$/.test(key) ? [Number(key)] : undefined),
    });
  }

  get isPending(): boolean {
    return this.hasUnsaved || this.#stored.size > 0;
  }

  get hasUnsaved(): boolean {
    return this.#added.length + this.#top.length > 0;
  }

  /** Returns the keys of the jobs below which the stored tasks work, or undefined if any job may be affected. */
  subjects(queue: string): ReadonlySet<string> | undefined {
    this.#subjects ??= { keys: this.#findSubjects(queue) };
    return this.#subjects.keys;
  }

  /** The tasks that one step adds run in that order, and before all earlier ones. */
  add(task: Task): void {
    this.#added.push(task);
  }

  /** Lets claims find a job that has begun to wait among the skipped ones. */
  noteWaiting({ rank, order }: Ranked): void {
    const until = this.skippedUntil;
    if (until && (rank - until.rank || order - until.order) < 0) this.skippedUntil = { rank, order };
  }

  /** Requires `isPending`. */
  take(): Task {
    this.steps++;
    this.#stack();
    const top = this.#top.pop();
    if (top) return top;
    const stored = this.#stored;
    const place = stored.placeAt(stored.size - 1) ?? [];
    const task = stored.valueAt(place) as Task;
    stored.delete(stored.keyAt(place));
    this.#subjects = undefined;
    return task;
  }

  /** Writes the remaining tasks, in the batch of the changes that have caused them. */
  save(): void {
    if (!this.isPending) this.skippedUntil = undefined;
    if (!this.hasUnsaved) return;
    this.saves++;
    this.#subjects = undefined;
    const stored = this.#stored;
    let height = Number(stored.placeAt(stored.size - 1)?.[0] ?? 0);
    this.#stack();
    for (const task of this.#top.splice(0)) stored.set(`${++height}`, task);
  }

  #findSubjects(queue: string): Set<string> | undefined {
    if (this.#stored.size > SEARCHED_TASKS_MAX) return undefined;
    const keys = new Set<string>();
    for (const [, task] of this.#stored.entries()) {
      if (task.type === 'trimLog') return undefined;
      keys.add(task.type === 'parent' ? task.parent : jobKeyOf({ queue, id: task.id }));
    }
    return keys;
  }

  #stack(): void {
    for (let task = this.#added.pop(); task; task = this.#added.pop()) this.#top.push(task);
  }
}
