import type { ClientEvents } from '../../src/client/index.ts';
import { InvariantViolation } from '../invariants/violation.ts';
import { Acting } from './acting.ts';
import { Producing } from './producing.ts';
import { Reading } from './reading.ts';
import type { Recorder, TextRecord } from './recorder.ts';
import { SideTopic } from './side-topic.ts';
import type { Part, WorkloadContext, WorkloadKind } from './workload.ts';

const NAME = 'unsynced';
const PARTITION_NAMES = [`${NAME}-0`, `${NAME}-1`];

const OPERATOR_LOOKS_MS = 3000;
const ELECTION_TIMEOUT_MS = 5000;
/** An election that was not answered may still come: a broker tries for as long as it may, and faults hold it back. */
const LATE_ELECTION_MS_MAX = 20_000;

/**
 * A topic with `flush=os`. Where a loss of power took the last complete copy, its records may be gone; a reader of those
 * must be told so (KIP-320), and never go on as though nothing had happened.
 */
export const unsynced: WorkloadKind = {
  name: 'unsynced',
  pausesMs: [0, 0, 0, 1500],
  start: (context) => {
    const configs = { flush: 'os', 'min.insync.replicas': '2', 'segment.bytes': '4096' };
    context.recorder.leftOut.push((partition) =>
      PARTITION_NAMES.some((name, index) => name === partition && context.mayHaveLost(NAME, index)),
    );
    const told = new ToldOfTruncation(context.recorder);
    return new SideTopic(
      context,
      { name: NAME, partitions: PARTITION_NAMES.length, replicationFactor: 3, configs },
      (topic) => [
        new Producing(context, { name: 'unsynced-p', topic }),
        operator(context),
        new Reading(context, {
          name: 'unsynced-r',
          topic,
          onRecords: (records, { processName }) => told.onRead(processName, records),
          onTruncated: (lost, { processName }) => told.onTruncated(processName, lost),
        }),
      ],
    );
  },
};

/**
 * Rather unavailable than wrong: a partition whose every complete copy is gone has no leader until an operator accepts the
 * loss. He does, also after the run's end.
 */
function operator(context: WorkloadContext): Part {
  const machine = context.machine(`${NAME}-operator`);
  const admin = machine.client().admin({ timeoutMs: ELECTION_TIMEOUT_MS });
  new Acting({ ...context, pauseMs: OPERATOR_LOOKS_MS }, machine, async () => {
    for (const partition of PARTITION_NAMES.keys()) {
      if (!isLost(context, partition)) continue;
      try {
        await admin.electLeaders([{ topic: NAME, partition }], { unclean: true });
      } catch (error) {
        await machine.sleep(LATE_ELECTION_MS_MAX);
        throw error;
      }
    }
  });
  return { stop: () => {}, waitingFor: () => [] };
}

/** True if every complete copy is gone for good, so that there is nobody to wait for. */
function isLost({ image, mayHaveLost }: WorkloadContext, index: number): boolean {
  const partition = image().topicByName(NAME)?.partitions[index];
  if (partition === undefined || partition.leader >= 0 || !mayHaveLost(NAME, index)) return false;
  return partition.isr.every((id) => image().isDamaged(id, partition));
}

/**
 * Compares what each process of the reader saw, but for what it was told is lost, with what the log has in the end.
 * One that was restarted begins anew, and owes nothing to what the one before it read.
 */
class ToldOfTruncation {
  readonly #recorder: Recorder;
  /** By process and partition. */
  readonly #read = new Map<string, TextRecord[]>();

  constructor(recorder: Recorder) {
    this.#recorder = recorder;
    recorder.began(() => this.#compare());
  }

  onRead(processName: string, records: readonly TextRecord[]): void {
    for (const record of records) {
      const key = `${processName} ${record.partition}`;
      this.#read.set(key, [...(this.#read.get(key) ?? []), record]);
    }
  }

  onTruncated(reader: string, { topic, partition, divergentOffset = 0 }: ClientEvents['truncated']): void {
    this.#recorder.add({ type: 'reposition', reader, partitions: [`${topic}-${partition}`] });
    const key = `${reader} ${partition}`;
    const before = this.#read.get(key) ?? [];
    this.#read.set(
      key,
      before.filter(({ offset }) => offset < divergentOffset),
    );
  }

  #compare(): void {
    const finals = new Map<string, string>();
    for (const operation of this.#recorder.history) {
      if (operation.type !== 'poll' || operation.isFinal !== true) continue;
      for (const { partition, offset, value } of operation.records)
        finals.set(`${partition} ${offset}`, value);
    }
    for (const records of this.#read.values()) this.#compareOne(records, finals);
  }

  /** A reader that saw records which are gone, and then others that are there, went past a truncation. */
  #compareOne(records: readonly TextRecord[], finals: ReadonlyMap<string, string>): void {
    let gone: TextRecord | undefined;
    for (const record of records) {
      const final = finals.get(`${NAME}-${record.partition} ${record.offset}`);
      if (final === undefined) continue;
      if (final !== record.value) gone ??= record;
      else if (gone) {
        const where = `${NAME}-${record.partition}: read ${gone.value} at ${gone.offset}, which is gone, and went on to ${record.offset}`;
        this.#recorder.unexpected.push(new InvariantViolation('log truncated silently', where));
        return;
      }
    }
  }
}
