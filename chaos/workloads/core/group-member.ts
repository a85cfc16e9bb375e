import {
  type ClientError,
  type Consumer,
  KafkaError,
  type PartitionOffset,
  string,
} from '../../../src/client/index.ts';
import type { ClientMachine } from '../client-machine.ts';
import { pollAgain } from '../poll-again.ts';
import type { WorkloadContext } from '../workload.ts';
import { clientErrorOf } from './member-history.ts';
import { MemberProcess } from './member-process.ts';

/** The mean interval between commits, as a fraction of the poll timeout. */
const COMMIT_SHARE = 0.5;

/** Errors that mean that another process holds this member's instance id. */
const NAME_IS_TAKEN: ReadonlySet<string> = new Set(['FENCED_INSTANCE_ID', 'UNRELEASED_INSTANCE_ID']);

/** A consumer group member that commits at random intervals and whenever partitions are revoked. */
export class GroupMember extends MemberProcess {
  readonly ended: Promise<void>;
  readonly #pollMs: number;
  readonly #nowMs: () => number;
  readonly #consumer: Consumer<Uint8Array, string>;
  #commitAtMs = 0;

  constructor(context: WorkloadContext, client: ClientMachine, group: string, instance: string | null) {
    super(context, client, group, instance);
    const { world, recorder, topic, pauseMs } = context;
    this.#pollMs = pauseMs;
    this.#nowMs = () => world.nowMs;
    this.#consumer = client.client().consumer({
      group,
      value: string,
      autoOffsetReset: 'earliest',
      autoCommit: false,
      // The liveness and ownership checks assume the minimum session timeout.
      sessionTimeoutMs: 6_000,
      ...(instance === null ? {} : { groupInstanceId: instance }),
    });
    this.ended = this.#run(topic.name).catch(
      (error: unknown) => void recorder.unexpected.push(error as Error),
    );
  }

  async #run(topic: string): Promise<void> {
    this.#consumer.subscribe(topic, {
      onAssigned: (partitions) =>
        this.history.assigned(partitions, this.#consumer.groupMetadata()?.memberEpoch),
      onRevoked: async (partitions) => {
        const outcome = await this.history.commit(this.#commit, partitions);
        this.history.gaveUp(outcome, this.isLeaving, partitions);
      },
      onLost: (partitions) => this.history.lost(partitions),
    });
    try {
      while (!this.isLeaving) await this.#pollOnce();
    } catch (error) {
      if (!(error instanceof KafkaError && NAME_IS_TAKEN.has(error.code))) throw error;
    }
    await this.#consumer.close().catch(clientErrorOf);
    // `close` can finish while the revocation listener still waits for its commit.
    this.history.lost();
  }

  async #pollOnce(): Promise<void> {
    const records = await pollAgain(this.#consumer, this.#pollMs);
    this.history.polled(records);
    if (records.length === 0 || this.#nowMs() < this.#commitAtMs) return;
    await this.history.commit(this.#commit);
    this.#commitAtMs = this.#nowMs() + this.random.exponential(COMMIT_SHARE * this.#pollMs);
  }

  readonly #commit = (offsets: readonly PartitionOffset[]): Promise<KafkaError | ClientError | undefined> =>
    this.#consumer.commitSync(offsets).then(() => undefined, clientErrorOf);
}
