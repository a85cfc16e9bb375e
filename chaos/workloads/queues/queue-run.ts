import {
  ClientError,
  type OdradekClient,
  type Queue,
  type QueueSettings,
  string,
} from '../../../src/client/index.ts';
import type { QueueEvent } from '../../checker/queues/history.ts';
import type { NodeClocks } from '../../cluster/node-clocks.ts';
import type { ClientMachine } from '../client-machine.ts';
import { clientErrorOf } from '../core/member-history.ts';
import type { WorkloadContext } from '../workload.ts';
import { Calm } from './calm.ts';

export type RunSettings = QueueSettings &
  Required<Pick<QueueSettings, 'attempts' | 'backoff' | 'orderBy' | 'rateLimit' | 'lockDurationMs'>>;
export type TextQueue = Queue<string, string>;

/** The id of the cron schedule and the value of its jobs. */
export const SCHEDULE = 'tick';
const RETRY_MS = 200;

/** Returns the name of a job in the history. The jobs of the schedule share their value, so they go by id. */
export const jobName = ({ id, value }: { readonly id: string; readonly value: string }): string =>
  value === SCHEDULE ? id : value;

/** The state that the clients and observers of one queue share. */
export class QueueRun {
  readonly context: WorkloadContext;
  readonly name: string;
  readonly settings: RunSettings;
  /** True if handlers are long, and the scenario lets living workers keep their leases. */
  readonly checksLeases: boolean;
  readonly clocks: NodeClocks;
  readonly calm: Calm;
  readonly events: QueueEvent[] = [];
  /** True once the faults are over. From then on no jobs are added and handlers succeed. */
  isDraining = false;
  readonly #partitions: number;

  constructor(context: WorkloadContext, name: string, settings: RunSettings, checksLeases: boolean) {
    this.checksLeases = checksLeases;
    this.context = context;
    this.name = name;
    this.settings = settings;
    this.clocks = context.cluster.clocks;
    this.calm = new Calm(context);
    this.#partitions = context.random.between(1, 2);
  }

  open(client: OdradekClient): TextQueue {
    const layout = { partitions: this.#partitions, replicationFactor: 3 };
    return client.queue(this.name, { value: string, result: string, ...layout });
  }

  /** Appends an event to the history and to the trace. Returns it, so that its outcome can be set later. */
  record<Event extends QueueEvent>(event: Event): Event {
    const { world } = this.context;
    world.trace.add(`queue ${JSON.stringify(event)}`);
    this.events.push(event);
    return event;
  }

  /** Fails the run if a background task fails. */
  watch(task: Promise<unknown>): void {
    task.catch((error: unknown) => this.context.recorder.unexpected.push(error as Error));
  }
}

/** Ignores the errors that faults can cause. An invalid option would silently disable part of the workload. */
export function tolerate(error: unknown): undefined {
  if (error instanceof ClientError && error.code === 'INVALID_CONFIG') throw new Error(error.message);
  clientErrorOf(error);
}

/** Repeats an idempotent operation until it succeeds. */
export async function persist<T>(machine: ClientMachine, operation: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await operation();
    } catch (error) {
      tolerate(error);
    }
    await machine.sleep(RETRY_MS);
  }
}
