import {
  type ClientError,
  type Consumer,
  type KafkaError,
  type Odradek,
  type PartitionOffset,
  string,
} from '../../../src/client/node.ts';
import type { Prng } from '../../sim/prng.ts';
import { clientErrorOf, MemberHistory } from '../../workloads/core/member-history.ts';
import { pollAgain } from '../../workloads/poll-again.ts';
import type { ClientContext } from './context.ts';

const POLL_MS = 500;
const COMMIT_CHANCE = 0.2;
export const GROUP = 'readers';

/** A consumer group member that commits at random intervals and whenever partitions are revoked. */
export class RealMember {
  readonly #name: string;
  readonly #context: ClientContext;
  readonly #random: Prng;
  readonly #consumer: Consumer<Uint8Array, string>;
  readonly #loop: Promise<void>;
  readonly #history: MemberHistory;
  #isStopped = false;
  #doing = 'starting';
  #sinceMs = performance.now();

  constructor(name: string, client: Odradek, context: ClientContext) {
    this.#name = name;
    this.#context = context;
    this.#random = context.random.fork(name);
    this.#history = new MemberHistory(context.recorder, { group: GROUP, member: name }, () =>
      performance.now(),
    );
    this.#consumer = client.consumer({
      group: GROUP,
      value: string,
      autoOffsetReset: 'earliest',
      autoCommit: false,
      // The liveness and ownership checks assume the minimum session timeout.
      sessionTimeoutMs: 6_000,
    });
    this.#loop = this.#run().catch((error: unknown) => {
      context.recorder.unexpected.push(error as Error);
    });
  }

  /** Describes the member's partitions and current activity, for failure messages. */
  get state(): string {
    const forMs = (performance.now() - this.#sinceMs).toFixed(0);
    return `member ${this.#name} owns ${this.owned.join(', ') || 'nothing'}, and is ${this.#doing} for ${forMs} ms`;
  }

  get owned(): string[] {
    return this.#history.owned;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#loop;
  }

  async #run(): Promise<void> {
    this.#consumer.subscribe(this.#context.topic, {
      onAssigned: (partitions) => this.#history.assigned(partitions),
      onRevoked: async (partitions) => {
        const outcome = await this.#history.commit(this.#commit, partitions);
        this.#history.gaveUp(outcome, this.#isStopped, partitions);
      },
      onLost: (partitions) => this.#history.lost(partitions),
    });
    while (!this.#isStopped) {
      this.#does('polling');
      const records = await pollAgain(this.#consumer, POLL_MS);
      this.#history.polled(records);
      if (records.length > 0 && this.#random.chance(COMMIT_CHANCE)) await this.#history.commit(this.#commit);
    }
  }

  #does(what: string): void {
    this.#doing = what;
    this.#sinceMs = performance.now();
  }

  readonly #commit = (offsets: readonly PartitionOffset[]): Promise<KafkaError | ClientError | undefined> => {
    this.#does('committing');
    return this.#consumer.commitSync(offsets).then(() => undefined, clientErrorOf);
  };
}
