/** The three ways to receive pushed records. Each reader has random options and adds what it sees to the history. */

import {
  ClientError,
  KafkaError,
  LogTruncationError,
  type OdradekClient,
  string,
} from '../../../../src/client/index.ts';
import type { SubscribeOptions } from '../../../../src/live/client/options.ts';
import type { Reading, Start, TableReading } from '../../../checker/subscriptions/history.ts';
import type { ClientMachine } from '../../client-machine.ts';
import { persist } from '../../queues/queue-run.ts';
import { EVENTS, PARTITIONS, type Selection, STATE, type SubscriptionRun } from './subscription-run.ts';

const POLL_MS = 500;
/** A few batches exhaust this credit. */
const CREDIT_BYTES = 400;
/** Every record takes more than this in a batch. */
const RECORD_BYTES_MIN = 10;
const LOOK_BACK_MS_MAX = 5000;
/** The mean time for which a slow application stops taking records. */
const DAWDLE_MS = 2000;

export interface ReaderContext extends Selection {
  readonly run: SubscriptionRun;
  readonly machine: ClientMachine;
  readonly client: OdradekClient;
  readonly name: string;
}

export interface Reader {
  /** Adds the current positions to the history. */
  report?(): void;
  close(): void;
}

const isolation = (isReadCommitted: boolean) => (isReadCommitted ? 'read_committed' : 'read_uncommitted');

/** Uses `client.subscribe`, which connects to any node. It sometimes continues in a new subscription. */
export function startSubscriber({ run, machine, client, name, options, filter }: ReaderContext): Reader {
  const { random } = run.context;
  const isReadCommitted = random.chance(0.5);
  const dawdleChance = random.pick([0, 0.05]);
  const ends = Array.from({ length: PARTITIONS + 1 }, (_, partition) =>
    run.knownEnd(partition, isReadCommitted),
  );
  const positions = ends
    .slice(0, PARTITIONS)
    .map((end, partition) => ({ partition, offset: random.between(0, end) }));
  const timestamp = run.nowMs - random.between(0, LOOK_BACK_MS_MAX);
  const last = { last: random.pick([1, 5, 20]) };
  const from = random.pick(['earliest', 'latest', { timestamp }, positions, last] as const);
  const startOf = (partition: number, readyMs: number): Start => {
    if (from === 'earliest') return { offset: 0 };
    if (from === positions) return { offset: positions[partition]?.offset ?? 0 };
    if (from === last) return { timestamp: readyMs + 1, endOffsetMin: 0 };
    return { timestamp: from === 'latest' ? readyMs + 1 : timestamp, endOffsetMin: ends[partition] ?? 0 };
  };
  const readings = ends.map((_, partition) =>
    run.begin({
      reader: name,
      partition,
      filter,
      isReadCommitted,
      start: startOf(partition, Number.POSITIVE_INFINITY),
    }),
  );
  const open = (start: NonNullable<SubscribeOptions['from']>) => {
    const opened = client.subscribe(EVENTS, {
      ...options,
      from: start,
      isolationLevel: isolation(isReadCommitted),
    });
    let hasFailed = false;
    opened.on('status', ({ status, error }) => {
      run.context.world.trace.add(`reader ${name} is ${status} ${error?.message ?? ''}`);
      if (status === 'live' && hasFailed) run.note('subscription resumed after a failure');
      hasFailed = status === 'reconnecting';
    });
    return opened;
  };
  let subscription = open(from);
  let isReady = false;
  let isClosed = false;
  let resets = 0;
  const read = async (): Promise<void> => {
    for await (const record of subscription) {
      run.receive(readings[record.partition] as Reading, record);
      if (record.partition === PARTITIONS) run.note('subscription read a new partition');
      if (run.happens(dawdleChance)) await machine.sleep(random.exponential(DAWDLE_MS));
      if (subscription.status !== 'live' || !run.happens(0.01)) continue;
      run.note('subscription resumed from saved positions');
      subscription = open(subscription.positions());
      return run.watch(read().catch(resume));
    }
  };
  const resume = (error: unknown): void => {
    const isReset = error instanceof ClientError && error.code === 'LOG_TRUNCATED';
    if (!isReset || ++resets > run.context.recorder.recoveries) throw error;
    // No records were lost, so the positions are still valid. A subscription that was not ready has none.
    if (!isReady) for (const reading of readings) reading.isOpen = false;
    if (!isReady || isClosed) return;
    subscription = open(subscription.positions());
    run.watch(read().catch(resume));
  };
  run.watch(read().catch(resume));
  subscription.ready.then(
    () => {
      isReady = true;
      for (const reading of readings) reading.start = startOf(reading.partition, run.nowMs);
      if (from !== last) return;
      run.note('subscription started at the last records');
      run.lastReadings.push({ count: last.last, readings, endOffsetsMin: ends, readyMs: run.nowMs });
      for (const reading of readings) {
        const position = subscription.positions().find(({ partition }) => partition === reading.partition);
        reading.start = { offset: reading.records[0]?.offset ?? position?.offset ?? 0 };
      }
    },
    // The iterator throws the same error.
    () => {},
  );
  return {
    report: () => {
      for (const reading of readings)
        reading.position =
          subscription.positions().find(({ partition }) => partition === reading.partition)?.offset ?? 0;
    },
    close: () => {
      isClosed = true;
      subscription.close();
    },
  };
}

/** Uses a consumer with little credit, which also seeks and pauses. */
export function startConsumer({ run, machine, client, name, options, filter }: ReaderContext): Reader {
  const { random } = run.context;
  const isReadCommitted = random.chance(0.5);
  const restlessness = random.pick([0, 0.03]);
  const all = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: EVENTS, partition }));
  const begin = (partition: number, offset: number) =>
    run.begin({ reader: name, partition, filter, isReadCommitted, start: { offset } });
  const readings = all.map(({ partition }) => begin(partition, 0));
  const consumer = client.consumer({
    ...options,
    key: string,
    value: string,
    autoOffsetReset: 'none',
    isolationLevel: isolation(isReadCommitted),
    maxPartitionFetchBytes: CREDIT_BYTES,
    pollRecordsMax: random.pick([3, 500]),
  });
  let isClosed = false;
  const turn = async () => {
    for (const record of await consumer.poll(POLL_MS))
      run.receive(readings[record.partition] as Reading, record);
    for (const reading of readings) {
      const { partition, records } = reading;
      const at = { topic: EVENTS, partition };
      reading.position = await consumer.position(at);
      if (filter && records.length * RECORD_BYTES_MIN > CREDIT_BYTES)
        run.note('filtered consumer read beyond its first credit');
      if (run.happens(restlessness)) consumer.pause([at]);
      else if (!run.happens(0.7)) consumer.resume([at]);
      if (isClosed || !run.happens(restlessness)) continue;
      const offset = random.between(0, run.knownEnd(partition, isReadCommitted));
      consumer.seek({ ...at, offset });
      reading.isOpen = false;
      readings[partition] = begin(partition, offset);
    }
    if (run.happens(restlessness)) await machine.sleep(random.exponential(DAWDLE_MS));
  };
  const read = async () => {
    await persist(machine, () => consumer.assign(all));
    for (const at of all) consumer.seek({ ...at, offset: 0 });
    while (!isClosed)
      await turn().catch((error: unknown) => {
        // After a reset, the consumer doubts its position because of the timestamps. No records were lost.
        if (error instanceof LogTruncationError && run.context.recorder.recoveries > 0)
          return consumer.seek({ topic: EVENTS, partition: error.partition, offset: error.offset });
        // The next poll reads a batch again that was corrupted in transit.
        if (!(error instanceof KafkaError && error.code === 'CORRUPT_MESSAGE')) throw error;
      });
    await consumer.close();
  };
  run.watch(read());
  return {
    close: () => {
      isClosed = true;
    },
  };
}

/** Uses `client.table` on the compacted topic. */
export function startTable({ run, client, name, options, filter }: ReaderContext): Reader {
  const reading: TableReading = { reader: name, filter, openedMs: run.nowMs, snapshots: [], isOpen: true };
  const table = client.table(STATE, options);
  let isReady = false;
  run.tables.push(reading);
  table.on('status', ({ status, error }) => {
    run.context.world.trace.add(`reader ${name} is ${status} ${error?.message ?? ''}`);
    isReady ||= status === 'live';
    if (status === 'closed' && error) run.context.recorder.unexpected.push(error);
  });
  table.on('change', ({ value }) => value === undefined && run.note('table key deleted'));
  table.subscribe(() => isReady && reading.snapshots.push(table.getSnapshot()));
  return table;
}
