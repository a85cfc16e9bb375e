/** The calls that change jobs. Each is written once for the queue and once for the reference. */

import type { DeadJob, JobState, QueueWriteOptions } from '../../../../src/client/index.ts';
import type { Choose, Operation, Unfinished } from '../../../checker/job-model/possibilities.ts';
import { isFinished, type ModelJob, type Reference } from '../../../checker/job-model/reference.ts';
import { DELAY_MS, flowOf, IDS, type ModelRun, optionsOf } from './model-run.ts';

type Result = string | number | boolean;

/** What a call needs to know of the world in order to act on the reference. */
interface Circumstances {
  readonly choose: Choose;
  readonly previous: Unfinished | undefined;
  stateOf(job: ModelJob): JobState;
  isRunning(job: ModelJob): boolean;
}

export interface Call {
  readonly name: string;
  readonly args: unknown;
  /** Resolves with undefined if the result says nothing about the effect. */
  send(options: QueueWriteOptions): Promise<Result | undefined>;
  apply(reference: Reference, circumstances: Circumstances): ReturnType<Operation['apply']>;
}

const isUnfinished = ({ state }: { state: JobState }) => !isFinished({ state });
const otherIds = (id: string) => IDS.filter((each) => each !== id);

export function add(run: ModelRun, queue = run.queue): Call {
  const { random } = run.context;
  const spec = run.newJob(run.pickId(() => false));
  const replace = random.chance(0.25);
  return {
    name: replace ? 'replace' : 'add',
    args: spec,
    send: async (options) =>
      (await queue.add(spec.value, { ...optionsOf(spec), replace, ...options })).duplicate,
    apply: (reference) => reference.add(spec, replace),
  };
}

export function addFlow(run: ModelRun): Call {
  const id = run.pickId(isFinished);
  const spec = run.newFlow(id, otherIds(id));
  const replace = run.context.random.chance(0.3);
  return {
    name: 'addFlow',
    args: { ...spec, replace },
    send: async (options) => (await run.queue.addFlow({ ...flowOf(spec), replace }, options)).duplicate,
    apply: (reference) => reference.add(spec, replace),
  };
}

export function rerun(run: ModelRun): Call {
  const spec = { ...run.newJob(run.pickId(isUnfinished)), delay: 'none' } as const;
  return {
    name: 'rerun',
    args: spec,
    send: async (options) =>
      (await run.queue.add(spec.value, { ...optionsOf(spec), rerun: true, ...options })).duplicate,
    apply: (reference, { isRunning }) => reference.rerun(spec, isRunning),
  };
}

export function addChildren(run: ModelRun, id = run.pickId(isUnfinished)): Call {
  const { random } = run.context;
  const children = run.newChildren(random.between(0, 2), otherIds(id), 1);
  const open = random.chance(0.2);
  return {
    name: 'addChildren',
    args: { id, children, open },
    send: async () =>
      (await run.queue.addChildren(id, children.map(flowOf), { open })).length === children.length,
    apply: (reference, { isRunning }) => reference.addChildren(id, children, open, isRunning),
  };
}

export function cancel(run: ModelRun): Call {
  const id = run.pickId();
  return {
    name: 'cancel',
    args: id,
    send: (options) => run.queue.cancel(id, options),
    apply: (reference) => reference.cancelId(id),
  };
}

export function updateJob(run: ModelRun): Call {
  const id = run.pickId(isUnfinished);
  const [value, delay, priority] = [`v${run.tick()}`, run.newDelay(), run.context.random.between(0, 2)];
  const kind = run.context.random.pick(['value', 'value', 'delay', 'priority'] as const);
  const changes = { value: { value }, delay: { delayMs: DELAY_MS[delay] }, priority: { priority } }[kind];
  return {
    name: `updateJob ${kind}`,
    args: { id, changes },
    send: () => run.queue.updateJob(id, changes),
    apply(reference, { isRunning }) {
      const job = reference.holderOf(id);
      if (!job || (kind !== 'value' && isRunning(job))) return false;
      if (kind === 'value') reference.setValue(job, value);
      else reference.move(job, kind === 'delay' ? { delay } : { priority });
      return true;
    },
  };
}

export function promote(run: ModelRun, id = run.pickId(({ dueAt }) => dueAt !== undefined)): Call {
  return {
    name: 'promote',
    args: id,
    send: () => run.queue.promote(id),
    apply(reference, { choose }) {
      const job = reference.holderOf(id);
      if (!job || job.delay === 'none' || (job.delay === 'brief' && choose([true, false]))) return false;
      reference.move(job, { delay: 'none' });
      return true;
    },
  };
}

export function retry(run: ModelRun): Call {
  const id = run.pickId(isFinished);
  return {
    name: 'retry',
    args: id,
    send: () => run.queue.retry(id),
    apply(reference, { choose }) {
      const letters = reference.jobs.filter((each) => each.id === id && each.isDeadLetter);
      const job = reference.byId(id) ?? choose(letters);
      if (!job || !isFinished(job)) return false;
      reference.restart(job);
      return true;
    },
  };
}

export function removeLetters(run: ModelRun, letters: readonly DeadJob<string>[]): Call {
  const { random } = run.context;
  const name = random.pick(['redrive', 'redrive', 'purge'] as const);
  const selected = letters.filter(() => random.chance(0.6));
  return {
    name,
    args: selected.map(({ value }) => value),
    // The count omits what a transaction with an unknown outcome has removed.
    send: () => run.queue.deadLetters[name](selected).then(() => undefined),
    apply(reference) {
      for (const { value } of selected) {
        const job = reference.jobs.find((each) => each.value === value && each.isDeadLetter);
        if (job && name === 'redrive') reference.restart(job);
        else if (job) job.isDeadLetter = false;
      }
      return true;
    },
  };
}

export function clean(run: ModelRun, state: Exclude<JobState, 'running'>): Call {
  return {
    name: `clean ${isFinished({ state }) ? 'finished' : 'unfinished'}`,
    args: state,
    send: () => run.queue.clean({ state }).then(() => undefined),
    apply(reference, circumstances) {
      if (isFinished({ state })) return reference.clean(state);
      const isDue = (job: ModelJob) => circumstances.stateOf(job) === state;
      return cancelEach(reference, circumstances, 'cleaned', isDue, () => false);
    },
  };
}

/** A drain leaves the jobs that workers have fetched ahead, and may reach those that it makes ready. */
export function drain(run: ModelRun): Call {
  const delayed = run.context.random.chance(0.5);
  const isCertain = ({ state, delay, hasId }: ModelJob) =>
    (!run.hasWorkers || !hasId) && (state === 'delayed' ? delayed : state === 'waiting' && delay === 'none');
  return {
    name: 'drain',
    args: { delayed },
    send: () => run.queue.drain({ delayed }).then(() => undefined),
    apply: (reference, circumstances) =>
      cancelEach(reference, circumstances, 'drained', isCertain, (job) =>
        job.state === 'delayed'
          ? delayed || job.isPostponed
          : job.state === 'retrying' || (job.state === 'waiting' && !circumstances.isRunning(job)),
      ),
  };
}

/** Cancels one job per step, because the order is open, and matters in a flow. */
function cancelEach(
  reference: Reference,
  { choose, previous }: Circumstances,
  reason: string,
  must: (job: ModelJob) => boolean,
  may: (job: ModelJob) => boolean,
): true | Unfinished {
  const unfinished = reference.jobs.filter(isUnfinished);
  if (!previous) return { left: unfinished.filter(must).map(({ name }) => name) };
  const left = unfinished.filter(({ name }) => previous.left.includes(name));
  const job = choose([...(left.length === 0 ? [undefined] : []), ...unfinished]);
  if (!job) return true;
  if (left.includes(job) || may(job)) reference.cancel(job, reason);
  return { left: left.filter(isUnfinished).map(({ name }) => name) };
}
