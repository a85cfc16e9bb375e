/**
 * Assigns active, standby and warm-up tasks, as a pure function. As in KIP-441, availability comes before
 * balance: a task runs where its state is, and moves only after its destination has caught up.
 */

import { assert } from '../../../platform/assert.ts';
import type { TaskId } from './tasks.ts';

/** The number of members without a task's state that are compared for it, which bounds the cost in large groups. */
const SAMPLE_SIZE = 16;

export interface Task {
  readonly id: TaskId;
  readonly subtopologyId: string;
  readonly isStateful: boolean;
  /** The sum of the end offsets of the task's changelogs, if any member has reported it. */
  readonly endOffset: number | undefined;
}

export type TaskRoles = Readonly<Record<'active' | 'standby' | 'warmup', Set<TaskId>>>;

/**
 * The tasks for which a client reports changelog offsets. Kafka Streams reports none before version 4.4, and
 * since then omits running tasks, so the size of their state is unknown until a copy exists.
 */
export type Reporting = 'none' | 'restoring' | 'all';

export interface Candidate {
  readonly memberId: string;
  /** The members of one process share their state directory and fail together. */
  readonly processId: string;
  readonly rackId: string | null;
  /** True if the member runs an earlier topology. It may keep active tasks, but gets no others. */
  readonly isStale: boolean;
  readonly previous: TaskRoles;
  /** Undefined until the member's first heartbeat to this coordinator. */
  readonly reporting: Reporting | undefined;
  /** The sum of the changelog offsets up to which the member has each task's state. */
  readonly offsets: ReadonlyMap<TaskId, number>;
}

export interface AssignorConfig {
  readonly standbyReplicas: number;
  readonly warmupReplicas: number;
  readonly acceptableRecoveryLag: number;
}

interface Worker extends Candidate {
  readonly next: TaskRoles;
  /** The tasks that the member can still give away, by subtopology. The last ones move first. */
  readonly movable: Map<string, Task[]>;
  /** The number of active tasks after all planned moves, in total and by subtopology. */
  load: number;
  readonly loads: Map<string, number>;
}

/** Returns each member's target assignment. At least one member must run the current topology. */
export function assignTasks(
  members: readonly Candidate[],
  tasks: readonly Task[],
  config: AssignorConfig,
): Map<string, TaskRoles> {
  const workers = members.map(
    (member): Worker => ({
      ...member,
      next: { active: new Set(), standby: new Set(), warmup: new Set() },
      movable: new Map(),
      load: 0,
      loads: new Map(),
    }),
  );
  const assignor = new Assignor(workers, tasks, config);
  assignor.placeActive();
  assignor.balance();
  assignor.placeStandbys();
  const active = workers.flatMap(({ next }) => [...next.active]);
  assert(new Set(active).size === active.length, 'no task is active on two members');
  assert(
    workers.every(({ next }) => [...next.standby].every((id) => !next.active.has(id))),
    'no member is the standby of its own task',
  );
  return new Map(workers.map(({ memberId, next }) => [memberId, next]));
}

class Assignor {
  readonly #workers: readonly Worker[];
  /** The members that run the current topology. */
  readonly #current: readonly Worker[];
  readonly #tasks: ReadonlyMap<TaskId, Task>;
  readonly #config: AssignorConfig;
  readonly #owners = new Map<TaskId, Worker>();
  readonly #warming = new Map<TaskId, Worker>();
  /** The current members that have some of each task's state. */
  readonly #withState = new Map<TaskId, Set<Worker>>();
  #sampleStart = 0;

  constructor(workers: readonly Worker[], tasks: readonly Task[], config: AssignorConfig) {
    this.#workers = workers;
    this.#current = workers.filter(({ isStale }) => !isStale);
    this.#tasks = new Map(tasks.map((task) => [task.id, task]));
    this.#config = config;
    for (const worker of this.#current) {
      const { active, standby, warmup } = worker.previous;
      for (const id of [...active, ...standby, ...warmup, ...worker.offsets.keys()])
        this.#withState.set(id, (this.#withState.get(id) ?? new Set<Worker>()).add(worker));
    }
  }

  /** Leaves tasks with their owners, and gives each other task to the member with the least to restore. */
  placeActive(): void {
    for (const worker of this.#workers)
      for (const task of this.#known(worker.previous.active)) this.#place(task, worker).push(task);
    for (const task of this.#tasks.values()) {
      if (this.#owners.has(task.id)) continue;
      const best = least(this.#candidates(task, []), (worker) => [
        Math.max(lagOf(worker, task), this.#config.acceptableRecoveryLag),
        worker.previous.standby.has(task.id) ? 0 : 1,
        hasState(worker, task) ? 0 : 1,
        worker.load,
        loadOf(worker, task.subtopologyId),
      ]);
      if (best) this.#place(task, best).unshift(task);
    }
  }

  /** Plans moves until the members' task counts differ by at most one. Warm-ups in progress come first. */
  balance(): void {
    const mean = this.#tasks.size / this.#workers.length;
    for (const to of this.#current) {
      for (const task of this.#known(to.previous.warmup)) {
        const from = this.#owners.get(task.id);
        if (from && from.load > mean && to.load < mean && from.load - to.load > 1) this.#move(task, from, to);
      }
    }
    for (;;) {
      const from = this.#workers.reduce((most, worker) => (worker.load > most.load ? worker : most));
      const to = this.#current.reduce((fewest, worker) => (worker.load < fewest.load ? worker : fewest));
      if (from.load - to.load <= 1) return;
      // Subtopologies differ in cost, so each member should get a mix of them.
      const [, tasks = []] = least(from.movable, ([id]) => [loadOf(to, id) - loadOf(from, id)]) ?? [];
      const hasAnyState = to.offsets.size + to.previous.standby.size > 0;
      const task = (hasAnyState && tasks.findLast((each) => hasState(to, each))) || tasks.at(-1);
      if (!task) return;
      this.#move(task, from, to);
    }
  }

  /** Places the copies of each stateful task in different processes and, where possible, different racks. */
  placeStandbys(): void {
    const { standbyReplicas } = this.#config;
    const stateful = [...this.#tasks.values()].filter(({ isStateful }) => isStateful);
    const quota = Math.ceil((stateful.length * standbyReplicas) / this.#current.length);
    const holders = new Map(stateful.map((task) => [task, [this.#owners.get(task.id)]]));
    // Existing standbys are placed first, so that new ones do not displace them.
    for (const mustExist of [true, false]) {
      for (const [task, placed] of holders) {
        while (placed.length <= standbyReplicas) {
          const best = this.#bestStandby(task, placed, quota);
          if (!best || (mustExist && !best.previous.standby.has(task.id))) break;
          best.next.standby.add(task.id);
          placed.push(best);
        }
      }
    }
  }

  #bestStandby(task: Task, holders: readonly (Worker | undefined)[], quota: number): Worker | undefined {
    const taken = [...holders, this.#warming.get(task.id)].map((holder) => holder?.processId);
    return least(this.#candidates(task, taken), (worker) => [
      holders.filter((holder) => holder?.rackId === worker.rackId).length,
      worker.next.standby.size < quota ? 0 : 1,
      worker.previous.standby.has(task.id) ? 0 : 1,
      hasState(worker, task) ? 0 : 1,
      worker.next.standby.size + worker.load,
    ]);
  }

  /** Returns the members with a task's state and a rotating sample of all, except those in `taken` processes. */
  #candidates({ id }: Task, taken: readonly (string | undefined)[]): Worker[] {
    const isFree = ({ processId }: Worker) => !taken.includes(processId);
    const all = this.#current;
    if (all.length <= SAMPLE_SIZE) return all.filter(isFree);
    const sample: Worker[] = [];
    for (let i = 0; i < all.length && sample.length < SAMPLE_SIZE; i++) {
      const worker = all[this.#sampleStart++ % all.length];
      if (worker && isFree(worker)) sample.push(worker);
    }
    return [...(this.#withState.get(id) ?? [])].filter(isFree).concat(sample);
  }

  /** Makes a task active on a member, and returns the member's movable tasks of that subtopology. */
  #place(task: Task, worker: Worker): Task[] {
    this.#activate(task, worker);
    addLoad(worker, task, 1);
    const movable = worker.movable.get(task.subtopologyId) ?? [];
    worker.movable.set(task.subtopologyId, movable);
    return movable;
  }

  #activate({ id }: Task, worker: Worker): void {
    this.#owners.get(id)?.next.active.delete(id);
    this.#owners.set(id, worker);
    worker.next.active.add(id);
  }

  /** Moves a task now, starts its warm-up, or leaves it until another warm-up has finished. */
  #move(task: Task, from: Worker, to: Worker): void {
    const movable = from.movable.get(task.subtopologyId) ?? [];
    const index = movable.lastIndexOf(task);
    if (index < 0) return;
    movable.splice(index, 1);
    if (movable.length === 0) from.movable.delete(task.subtopologyId);
    addLoad(from, task, -1);
    addLoad(to, task, 1);
    const { warmupReplicas, acceptableRecoveryLag } = this.#config;
    const isReady =
      from.processId === to.processId ||
      // A member that reports no offsets could never finish a warm-up.
      (to.reporting === 'none' && !to.previous.warmup.has(task.id)) ||
      lagOf(to, task) <= Math.max(acceptableRecoveryLag, lagOf(from, task));
    if (isReady || warmupReplicas === 0) this.#activate(task, to);
    else if (this.#warming.size < warmupReplicas) {
      this.#warming.set(task.id, to);
      to.next.warmup.add(task.id);
    }
  }

  #known(ids: ReadonlySet<TaskId>): Task[] {
    return [...ids].flatMap((id) => this.#tasks.get(id) ?? []);
  }
}

/** Returns the number of changelog offsets that a member must restore before it can run a task. */
function lagOf({ previous, offsets, reporting }: Candidate, { id, isStateful, endOffset }: Task): number {
  if (!isStateful || previous.active.has(id)) return 0;
  if (endOffset !== undefined) return endOffset - (offsets.get(id) ?? 0);
  // A warm-up in progress also lacks offsets until the members have reported to a new coordinator.
  return reporting === 'restoring' || previous.warmup.has(id) ? Number.POSITIVE_INFINITY : 0;
}

const hasState = ({ previous, offsets }: Candidate, { id }: Task): boolean =>
  offsets.has(id) || previous.standby.has(id) || previous.warmup.has(id) || previous.active.has(id);

const loadOf = ({ loads }: Worker, subtopologyId: string): number => loads.get(subtopologyId) ?? 0;

function addLoad(worker: Worker, { subtopologyId }: Task, count: number): void {
  worker.load += count;
  worker.loads.set(subtopologyId, loadOf(worker, subtopologyId) + count);
}

/** Returns the first item with the lexicographically smallest costs. */
function least<T>(items: Iterable<T>, costsOf: (item: T) => readonly number[]): T | undefined {
  let best: T | undefined;
  let lowest: readonly number[] = [];
  for (const item of items) {
    const costs = costsOf(item);
    const at = costs.findIndex((cost, i) => cost !== lowest[i]);
    if (best !== undefined && (costs[at] ?? 0) >= (lowest[at] ?? 0)) continue;
    best = item;
    lowest = costs;
  }
  return best;
}
