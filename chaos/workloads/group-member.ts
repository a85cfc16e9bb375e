import type { Consumer, PartitionOffset } from '../../src/client/index.ts';
import { type ClientError, KafkaError, string } from '../../src/client/index.ts';
import type { ClientMachine } from './client-machine.ts';
import { clientErrorOf } from './member-history.ts';
import { MemberProcess } from './member-process.ts';
import { pollAgain } from './poll-again.ts';
import type { WorkloadContext } from './workload.ts';

/** Between two commits of a member, on average, as a share of the time that its polls wait. */
const COMMIT_SHARE = 0.5;

/** With these a static member learns that another process has its name. */
const NAME_IS_TAKEN: ReadonlySet<string> = new Set(['FENCED_INSTANCE_ID', 'UNRELEASED_INSTANCE_ID']);

/** One member of the consumer group: reads, commits now and then, and commits what it is about to give up. */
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
      // The checks of liveness and hand-overs are written for the shortest session.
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
      while (!this.isLeaving) await this.#goOn();
    } catch (error) {
      if (!(error instanceof KafkaError && NAME_IS_TAKEN.has(error.code))) throw error;
    }
    await this.#consumer.close().catch(clientErrorOf);
    // The consumer leaves in time, also while its listener still waits for the answer to a commit.
    this.history.lost();
  }

  async #goOn(): Promise<void> {
    const records = await pollAgain(this.#consumer, this.#pollMs);
    this.history.polled(records);
    if (records.length === 0 || this.#nowMs() < this.#commitAtMs) return;
    await this.history.commit(this.#commit);
    this.#commitAtMs = this.#nowMs() + this.random.exponential(COMMIT_SHARE * this.#pollMs);
  }

  readonly #commit = (offsets: readonly PartitionOffset[]): Promise<KafkaError | ClientError | undefined> =>
    this.#consumer.commitSync(offsets).then(() => undefined, clientErrorOf);
}
