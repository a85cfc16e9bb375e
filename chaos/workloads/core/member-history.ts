import {
  ClientError,
  KafkaError,
  type PartitionOffset,
  type TopicPartition,
} from '../../../src/client/index.ts';
import type { Outcome, Ownership } from '../../checker/history.ts';
import type { Recorder, TextRecord } from '../recorder.ts';

interface MemberName {
  readonly group: string;
  readonly member: string;
  /** The instance id of a static member (KIP-345). */
  readonly instance?: string | null;
}

/** The result of a commit. Undefined if it is unknown or there was nothing to commit. */
export type CommitOutcome = 'committed' | 'expelled' | undefined;

/** Commit errors that mean that the member was removed from the group. */
const EXPELLED: ReadonlySet<string> = new Set([
  'COMMIT_FAILED',
  'UNKNOWN_MEMBER_ID',
  'ILLEGAL_GENERATION',
  'FENCED_INSTANCE_ID',
]);

/** Records one group member's operations, and tracks its partitions and positions. */
export class MemberHistory {
  readonly #recorder: Recorder;
  readonly #who: Pick<Ownership, 'group' | 'member'>;
  readonly #instance: Pick<Ownership, 'instance'>;
  readonly #nowMs: () => number;
  readonly #owned = new Map<string, TopicPartition>();
  /** The next offset to read in each owned partition. */
  readonly #positions = new Map<string, number>();

  constructor(recorder: Recorder, { group, member, instance }: MemberName, nowMs: () => number) {
    this.#recorder = recorder;
    this.#who = { group, member };
    this.#instance = instance ? { instance } : {};
    this.#nowMs = nowMs;
  }

  /** The names of its partitions. */
  get owned(): string[] {
    return [...this.#owned.keys()];
  }

  assigned(partitions: readonly TopicPartition[], generation?: number): void {
    for (const each of partitions) this.#owned.set(nameOf(each), each);
    const names = partitions.map(nameOf);
    this.#recorder.add({ type: 'reposition', reader: this.#who.member, partitions: names });
    this.#recorder.add({
      type: 'assigned',
      ...this.#who,
      ...this.#instance,
      partitions: names,
      at: this.#nowMs(),
      ...(generation === undefined ? {} : { generation }),
    });
  }

  polled(records: readonly TextRecord[]): void {
    if (records.length === 0) return;
    const seen = records.map((record) => this.#recorder.seen(record));
    this.#recorder.add({ type: 'poll', reader: this.#who.member, records: seen });
    for (const record of records) this.#positions.set(nameOf(record), record.offset + 1);
  }

  /** Commits the positions of these partitions. `send` must resolve with the error if it fails. */
  async commit(
    send: (offsets: readonly PartitionOffset[]) => Promise<KafkaError | ClientError | undefined>,
    partitions: readonly TopicPartition[] = [...this.#owned.values()],
  ): Promise<CommitOutcome> {
    const offsets = partitions.flatMap(({ topic, partition }) => {
      const offset = this.#positions.get(nameOf({ topic, partition }));
      return offset === undefined ? [] : [{ topic, partition, offset }];
    });
    if (offsets.length === 0) return undefined;
    const startedAt = this.#nowMs();
    const record = (outcome: Outcome) => {
      const common = { type: 'commit', ...this.#who, outcome, startedAt, endedAt: this.#nowMs() } as const;
      for (const each of offsets)
        this.#recorder.add({ ...common, partition: nameOf(each), offset: each.offset });
    };
    // If the process is killed, the commit is recorded with an unknown outcome.
    const isOver = this.#recorder.began(() => record('unknown'));
    const error = await send(offsets);
    isOver();
    record(error === undefined ? 'ok' : 'unknown');
    if (error === undefined) return 'committed';
    return EXPELLED.has(error.code) ? 'expelled' : undefined;
  }

  /**
   * Records that the member released partitions after its final commit. They count as lost if the commit
   * showed that the member had been removed, or if a leaving member could not confirm its ownership.
   */
  gaveUp(commit: CommitOutcome, isLeaving: boolean, partitions?: readonly TopicPartition[]): void {
    const isRevoked = commit === 'committed' || (commit === undefined && !isLeaving);
    this.#end(isRevoked ? 'revoked' : 'lost', partitions);
  }

  /** Records that these partitions may already have another owner. */
  lost(partitions?: readonly TopicPartition[]): void {
    this.#end('lost', partitions);
  }

  #end(type: Ownership['type'], partitions: readonly TopicPartition[] = [...this.#owned.values()]): void {
    const names = partitions.map(nameOf);
    if (names.length === 0) return;
    for (const name of names) {
      this.#owned.delete(name);
      this.#positions.delete(name);
    }
    this.#recorder.add({ type, ...this.#who, ...this.#instance, partitions: names, at: this.#nowMs() });
  }
}

const nameOf = ({ topic, partition }: TopicPartition): string => `${topic}-${partition}`;

/** Returns a `KafkaError` or `ClientError`, and rethrows anything else. */
export function clientErrorOf(error: unknown): KafkaError | ClientError {
  if (error instanceof KafkaError || error instanceof ClientError) return error;
  throw error;
}
