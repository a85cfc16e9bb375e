import {
  ClientError,
  KafkaError,
  type PartitionOffset,
  type TopicPartition,
} from '../../src/client/index.ts';
import type { Outcome, Ownership } from '../checker/history.ts';
import type { Recorder, TextRecord } from './recorder.ts';

interface MemberName {
  readonly group: string;
  readonly member: string;
  /** The name of a static member (KIP-345). */
  readonly instance?: string | null;
}

/** The end of a member's commit; undefined: unknown, or there was nothing to commit. */
export type CommitOutcome = 'committed' | 'expelled' | undefined;

/** With these a commit is refused because the group has gone on without the member. */
const EXPELLED: ReadonlySet<string> = new Set([
  'COMMIT_FAILED',
  'UNKNOWN_MEMBER_ID',
  'ILLEGAL_GENERATION',
  'FENCED_INSTANCE_ID',
]);

/** Tells the history of one member of a group, and keeps what the member owns and how far it has read. */
export class MemberHistory {
  readonly #recorder: Recorder;
  readonly #who: Pick<Ownership, 'group' | 'member'>;
  readonly #instance: Pick<Ownership, 'instance'>;
  readonly #nowMs: () => number;
  readonly #owned = new Map<string, TopicPartition>();
  /** The offset behind the last record that was handed out, of each partition that it owns. */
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

  /** Commits what was read of these partitions. `send` resolves with the error if that fails. */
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
    // If its process is killed meanwhile, nobody records how the commit ended.
    const isOver = this.#recorder.began(() => record('unknown'));
    const error = await send(offsets);
    isOver();
    record(error === undefined ? 'ok' : 'unknown');
    if (error === undefined) return 'committed';
    return EXPELLED.has(error.code) ? 'expelled' : undefined;
  }

  /**
   * The member gave these partitions up, after its last commit of them. A member that leaves after it was cut off
   * learns by this commit, if at all, that it owns nothing any more. The same goes for one that took so long to give
   * them up that the group went on without it.
   */
  gaveUp(commit: CommitOutcome, isLeaving: boolean, partitions?: readonly TopicPartition[]): void {
    const isRevoked = commit === 'committed' || (commit === undefined && !isLeaving);
    this.#end(isRevoked ? 'revoked' : 'lost', partitions);
  }

  /** These partitions may be others' by now. */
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

/** The error, if it is one of those that clients are told of; any other is thrown. */
export function clientErrorOf(error: unknown): KafkaError | ClientError {
  if (error instanceof KafkaError || error instanceof ClientError) return error;
  throw error;
}
