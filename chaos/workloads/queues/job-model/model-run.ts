/** What the parts of the `jobModel` workload share: the queue, the reference, and the generator of jobs. */

import type { FlowChild, JobRecord, JobState, Queue } from '../../../../src/client/index.ts';
import { statesOf } from '../../../checker/job-model/observations.ts';
import { type Choose, Possibilities } from '../../../checker/job-model/possibilities.ts';
import type { Delay, JobSpec, ModelJob } from '../../../checker/job-model/reference.ts';
import type { ClientMachine } from '../../client-machine.ts';
import type { WorkloadContext } from '../../workload.ts';

export const QUEUE = 'modelled';
/** There are few ids, so that they collide. */
export const IDS = ['a', 'b', 'c', 'd', 'e'];
/** A long delay must never end, although the clocks of two nodes can be an hour apart. */
export const DELAY_MS = { none: 0, brief: 200, long: 7_200_000 } as const;

export class ModelRun {
  readonly context: WorkloadContext;
  readonly machine: ClientMachine;
  readonly client: ReturnType<ClientMachine['client']>;
  readonly queue: Queue<string, string>;
  readonly states = new Possibilities();
  /** The last result of `getJob` for each id. */
  readonly records = new Map<string, JobRecord | undefined>();
  /** For the values of the jobs that are known to be running, the virtual time until which that is certain. */
  readonly runningUntilMs = new Map<string, number>();
  hasWorkers = false;
  /** The id of the job that the last call was about. */
  lastId = IDS[0] as string;
  #clock = 0;

  constructor(context: WorkloadContext) {
    this.context = context;
    this.machine = context.machine('model-app');
    this.client = this.machine.client();
    this.queue = openQueue(this.client);
  }

  /** Returns the next logical time. */
  tick(): number {
    return ++this.#clock;
  }

  /** Returns the state in which a call may have found a job. `hasLease` means that a handler certainly had it. */
  stateOf(job: ModelJob, choose: Choose, hasLease: boolean): JobState {
    if (job.state === 'waiting' && job.hasId && hasLease) return 'running';
    return choose(statesOf(job).filter((state) => this.hasWorkers || state !== 'running'));
  }

  /** Mostly returns the id of a job that a call can act on. */
  pickId(isSuitable: (record: JobRecord) => boolean = () => true): string {
    const { random } = this.context;
    const suitable = [...this.records].flatMap(([id, record]) => (record && isSuitable(record) ? id : []));
    this.lastId = random.pick(suitable.length > 0 && random.chance(0.8) ? suitable : IDS);
    return this.lastId;
  }

  newDelay(): Delay {
    return this.context.random.pick(['none', 'none', 'none', 'brief', 'long']);
  }

  newJob(jobId: string | undefined): JobSpec {
    const { random } = this.context;
    return {
      value: `v${this.tick()}`,
      jobId,
      delay: this.newDelay(),
      priority: this.#sometimes(0.2, [0, 1, 2]),
      attempts: jobId && random.chance(0.2) ? random.between(1, 3) : undefined,
      backoff: this.#sometimes(0.3, ['brief', 'long']),
    };
  }

  /** Returns a parent whose descendants take their ids from `ids`. */
  newFlow(jobId: string | undefined, ids: string[], depth = 1): JobSpec {
    const { random } = this.context;
    return {
      ...this.newJob(jobId),
      onChildFailure: this.#sometimes(0.7, ['fail', 'cancel', 'ignore']),
      delayAfterChildren: this.#sometimes(0.2, ['brief', 'long']),
      open: jobId !== undefined && random.chance(0.15),
      children: this.newChildren(random.between(1, 2), ids, depth),
    };
  }

  newChildren(count: number, ids: string[], depth: number): JobSpec[] {
    const { random } = this.context;
    return Array.from({ length: count }, () => {
      const id = random.chance(0.6) ? ids.splice(random.between(0, 3), 1)[0] : undefined;
      return depth > 0 && random.chance(0.2) ? this.newFlow(id, ids, depth - 1) : this.newJob(id);
    });
  }

  trace(event: string): void {
    this.context.world.trace.add(`model ${event}`);
  }

  note(situation: string): void {
    this.context.coverage.note('situation', `job model: ${situation}`);
  }

  #sometimes<const T>(chance: number, options: readonly T[]): T | undefined {
    const { random } = this.context;
    return random.chance(chance) ? random.pick(options) : undefined;
  }
}

export const openQueue = (client: ModelRun['client']): Queue<string, string> =>
  client.queue<string, string>(QUEUE, { partitions: 2, replicationFactor: 3 });

/** Returns the options of `add` for a job. */
export const optionsOf = ({ jobId, delay, priority, attempts, backoff }: JobSpec) => ({
  jobId,
  priority,
  attempts,
  delayMs: DELAY_MS[delay],
  backoff: backoff && ({ type: 'fixed', delayMs: DELAY_MS[backoff] } as const),
});

export const flowOf = (spec: JobSpec): FlowChild & { value: string } => ({
  ...optionsOf(spec),
  value: spec.value,
  onChildFailure: spec.onChildFailure,
  delayAfterChildrenMs: spec.delayAfterChildren && DELAY_MS[spec.delayAfterChildren],
  open: spec.open,
  children: spec.children?.map(flowOf),
});
