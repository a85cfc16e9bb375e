import type { ClientEvents } from '../../../src/client/index.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import type { Recorder, TextRecord } from '../recorder.ts';
import { SideTopic } from '../side-topic.ts';
import type { Part, WorkloadContext, WorkloadKind } from '../workload.ts';
import { ConsumerLoop } from './consumer-loop.ts';
import { ProducerLoop } from './producer-loop.ts';

const NAME = 'unsynced';
const PARTITION_NAMES = [`${NAME}-0`, `${NAME}-1`];

const OPERATOR_LOOKS_MS = 3000;
const ELECTION_TIMEOUT_MS = 5000;
/** An election request that timed out may still take effect for this long, because the broker retries it. */
const LATE_ELECTION_MS_MAX = 20_000;

/**
 * Uses a topic with `flush=os`. If a power loss destroys the last complete replica, records may be lost. A
 * consumer that had read them must detect the truncation (KIP-320).
 */
export const unsynced: WorkloadKind = {
  name: 'unsynced',
  pausesMs: [0, 0, 0, 1500],
  start: (context) => {
    const configs = { flush: 'os', 'min.insync.replicas': '2', 'segment.bytes': '4096' };
    context.recorder.leftOut.push((partition) =>
      PARTITION_NAMES.some((name, index) => name === partition && context.mayHaveLost(NAME, index)),
    );
    const check = new TruncationCheck(context.recorder);
    return new SideTopic(
      context,
      { name: NAME, partitions: PARTITION_NAMES.length, replicationFactor: 3, configs },
      (topic) => [
        new ProducerLoop(context, { name: 'unsynced-p', topic }),
        operator(context),
        new ConsumerLoop(context, {
          name: 'unsynced-r',
          topic,
          onRecords: (records, { processName }) => check.onRead(processName, records),
          onTruncated: (lost, { processName }) => check.onTruncated(processName, lost),
        }),
      ],
    );
  },
};

/**
 * Acts as an operator who triggers unclean elections, since a partition with no complete replica otherwise
 * stays offline. It keeps running after the other workloads stop.
 */
function operator(context: WorkloadContext): Part {
  const machine = context.machine(`${NAME}-operator`);
  const admin = machine.client().admin({ timeoutMs: ELECTION_TIMEOUT_MS });
  new ActionLoop({ ...context, pauseMs: OPERATOR_LOOKS_MS }, machine, async () => {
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

/** Returns true if the partition has no leader and no complete replica can return. */
function isLost({ image, mayHaveLost }: WorkloadContext, index: number): boolean {
  const partition = image().topicByName(NAME)?.partitions[index];
  if (partition === undefined || partition.leader >= 0 || !mayHaveLost(NAME, index)) return false;
  return partition.isr.every((id) => image().isCorrupt(id, partition));
}

/**
 * Compares the records that each consumer process read with the final log, ignoring records that were
 * reported as truncated. A restarted process is checked independently.
 */
class TruncationCheck {
  readonly #recorder: Recorder;
  /** The consumed records, by process and partition. */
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

  /** A consumer that read lost records and then surviving ones has missed a truncation. */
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
