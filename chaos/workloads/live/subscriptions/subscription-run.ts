import type { KeyFilterOptions } from '../../../../src/core/client/key-filter.ts';
import type {
  AcknowledgedSend,
  Filter,
  KeyedRecord,
  LastReading,
  Reading,
  TableReading,
  TableWrite,
} from '../../../checker/subscriptions/history.ts';
import type { ClientMachine } from '../../client-machine.ts';
import type { WorkloadContext } from '../../workload.ts';

export const EVENTS = 'events';
export const STATE = 'state';
/** The initial partitions of both topics. `EVENTS` gets one more during a run. */
export const PARTITIONS = 2;
/** The keys are prefixes of each other, so that an inexact comparison selects the wrong records. */
export const KEYS = ['user-1', 'user-12', 'user-1/a', 'user-1/b', 'user-12/a', 'user-2', 'ü'];

/** There are few filters, so that readers often share their deliveries. */
const FILTERS: readonly { readonly keys?: string[]; readonly keyPrefix?: string }[] = [
  { keys: ['user-1'] },
  { keyPrefix: 'user-1/' },
  { keys: ['user-12', 'ü'], keyPrefix: 'user-1' },
  { keys: ['nobody'] },
];

/** The situations that the runs must reach, so that no rule of the checker passes for lack of a case. */
export const SUBSCRIPTION_SITUATIONS = [
  'subscription resumed after a failure',
  'subscription resumed from saved positions',
  'subscription read a new partition',
  'subscription limited by a key-scoped ACL',
  'subscription started at the last records',
  'subscriber frozen',
  'filtered consumer read beyond its first credit',
  'aborted record hidden from a subscriber',
  'table key deleted',
] as const;

/** The options that a reader passes to the client, and the records that they must select. */
export interface Selection {
  readonly options: KeyFilterOptions;
  readonly filter: Filter | undefined;
}

/** The state that the writers and readers of one run share. */
export class SubscriptionRun {
  readonly context: WorkloadContext;
  readonly owner: ClientMachine;
  readonly sends: AcknowledgedSend[] = [];
  readonly resent = new Set<string>();
  readonly readings: Reading[] = [];
  readonly lastReadings: LastReading[] = [];
  readonly tableWrites: TableWrite[] = [];
  readonly tables: TableReading[] = [];
  /** True once the faults are over. From then on readers neither dawdle nor seek. */
  isDraining = false;

  constructor(context: WorkloadContext) {
    this.context = context;
    this.owner = context.machine('subscriptions-owner');
  }

  /** The wall-clock time of the client machines, which no fault changes. */
  get nowMs(): number {
    return Math.floor(this.owner.machine.platform.clock.wallMs());
  }

  happens(chance: number): boolean {
    return !this.isDraining && this.context.random.chance(chance);
  }

  note(situation: (typeof SUBSCRIPTION_SITUATIONS)[number]): void {
    this.context.coverage.note('situation', situation);
  }

  drawSelection(): Selection {
    const { random } = this.context;
    if (random.chance(0.35)) return { options: {}, filter: undefined };
    const options = random.pick(FILTERS);
    return {
      options,
      filter: { keys: options.keys ?? [], prefixes: options.keyPrefix ? [options.keyPrefix] : [] },
    };
  }

  begin(request: Omit<Reading, 'records' | 'isOpen' | 'position'>): Reading {
    const reading = { ...request, records: [], isOpen: true };
    this.context.world.trace.add(`reader ${JSON.stringify(request)}`);
    this.readings.push(reading);
    return reading;
  }

  receive(reading: Reading, { offset, key, value, timestamp }: KeyedRecord): void {
    this.context.world.trace.add(`reader ${reading.reader} received ${reading.partition}@${offset}`);
    reading.records.push({ offset, key, value: value?.trimEnd() ?? null, timestamp });
  }

  /** Returns an offset that the end of a partition has reached, because a reader has received the record before it. */
  knownEnd(partition: number, isReadCommitted: boolean): number {
    const witnesses = this.readings.filter(
      (each) => each.partition === partition && (each.isReadCommitted || !isReadCommitted),
    );
    return Math.max(-1, ...witnesses.map(({ records }) => records.at(-1)?.offset ?? -1)) + 1;
  }

  /** Fails the run if a background task fails. */
  watch(task: Promise<unknown>): void {
    task.catch((error: unknown) => this.context.recorder.unexpected.push(error as Error));
  }
}
