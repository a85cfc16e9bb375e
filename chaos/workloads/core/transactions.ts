import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import type { TextRecord } from '../recorder.ts';
import { SideTopic } from '../side-topic.ts';
import type { Workload, WorkloadContext, WorkloadKind, WorkTopic } from '../workload.ts';
import { ConsumerLoop } from './consumer-loop.ts';
import { Copier, originOf } from './copier.ts';
import { ProducerLoop } from './producer-loop.ts';

const NAME = 'copied';
const PARTITIONS = 3;
const COPIERS = 2;
const STRIKE_MS = 5000;
const PAUSE_MS_MAX = 12_000;
/** The maximum delay before a killed copier restarts. */
const AWAY_MS_MAX = 6000;
const TWIN = 'twin-of-';

/**
 * An exactly-once job copies partition 0 to partition 1, and that to partition 2. Its instances are killed,
 * paused and fenced, and all partitions must still end up with the same records. `pauseMs` is the pause
 * between writes.
 */
export const transactions: WorkloadKind = {
  name: 'transactions',
  pausesMs: [0, 0, 0, 2000],
  start: (context) => {
    context.recorder.isStored(NAME, ({ topic, partition, offset, value }) => ({
      partition: `${topic}-${partition} as stored`,
      offset,
      value: `${value} as stored`,
    }));
    const options = {
      name: NAME,
      partitions: PARTITIONS,
      replicationFactor: 3,
      configs: { 'min.insync.replicas': '2', 'segment.bytes': '1024' },
    };
    return new SideTopic(context, options, (topic) => [
      new ProducerLoop(context, { name: `${NAME}-p`, topic: { ...topic, partitions: 1 }, burstMax: 3 }),
      new Copiers(context, topic),
      new Copies(context, topic),
    ]);
  },
};

/** Continuously reads committed records and compares the partitions. */
class Copies implements Workload {
  readonly #context: WorkloadContext;
  readonly #reading: ConsumerLoop;
  #reader = '';
  /** The original values of the records read from each partition. */
  #origins: string[][] = [];

  constructor(context: WorkloadContext, topic: WorkTopic) {
    this.#context = context;
    this.#reading = new ConsumerLoop(context, {
      name: `${NAME}-r`,
      topic,
      isolationLevel: 'read_committed',
      onRecords: (records, { processName }) => this.#onRecords(records, processName),
    });
  }

  /** Does nothing: the reader continues until the last record is copied. */
  stop(): void {}

  crash(): void {
    this.#reading.crash();
  }

  waitingFor(): string[] {
    const written = this.#written();
    return Array.from({ length: PARTITIONS }, (_, partition) => partition).flatMap((partition) => {
      const shown = this.#origins[partition]?.length ?? 0;
      return shown < written ? [`${NAME}-${partition} shows ${shown} of ${written} records`] : [];
    });
  }

  async finalCheck(): Promise<void> {
    const counts = this.#origins.map(({ length }) => length);
    if (counts.some((count) => count !== this.#written()))
      throw new InvariantViolation('not copied exactly once', `${this.#written()} records, shown ${counts}`);
  }

  /**
   * Returns the number of source records. Partition 0 has no aborted records or markers, so this is its high
   * watermark.
   */
  #written(): number {
    const { cluster, image } = this.#context;
    const { topicId = '', leader = -1 } = image().topicByName(NAME)?.partitions[0] ?? {};
    const node = cluster.nodes.find(({ id }) => id === leader)?.node;
    return node?.replicas.partition(topicId, 0)?.log?.highWatermark ?? 0;
  }

  #onRecords(records: readonly TextRecord[], reader: string): void {
    // A restarted reader starts from the beginning.
    if (reader !== this.#reader) this.#origins = Array.from({ length: PARTITIONS }, () => []);
    this.#reader = reader;
    for (const { partition, offset, value } of records) {
      const shown = this.#origins[partition] ?? [];
      const origin = originOf(value);
      for (const other of this.#origins) {
        const expected = other[shown.length];
        if (expected === undefined || expected === origin) continue;
        const where = `${NAME}-${partition} at ${offset}: ${value} instead of ${expected}`;
        this.#context.recorder.unexpected.push(new InvariantViolation('not copied exactly once', where));
      }
      shown.push(origin);
    }
  }
}

/** The instances of the job, each with a transactional id that outlives its processes. */
class Copiers implements Workload {
  readonly #context: WorkloadContext;
  readonly #topic: WorkTopic;
  readonly #copiers: Copier[];
  readonly #loop: ActionLoop;
  /** The latest process on each machine. */
  readonly #processes = new Map<string, Copier>();

  constructor(context: WorkloadContext, topic: WorkTopic) {
    this.#context = context;
    this.#topic = topic;
    this.#copiers = Array.from({ length: COPIERS }, (_, id) => this.#start(`copier-${id}`, id));
    const { random } = context;
    const machine = context.machine('copier-strikes');
    this.#loop = new ActionLoop({ ...context, pauseMs: STRIKE_MS }, machine, async () => {
      this.#pause(random.between(0, COPIERS - 1), random.chance(0.5));
    });
  }

  get killable(): readonly { crash(): void }[] {
    return this.#copiers.map((copier, id) => ({ crash: () => this.#kill(copier, id) }));
  }

  /** Stops pausing the copiers. They keep running until everything is copied. */
  stop(): void {
    this.#loop.stop();
  }

  /** Lists partitions without exactly one owner, copiers that have yet to notice a loss, and open transactions. */
  waitingFor(): string[] {
    const owned = [...this.#processes.values()].flatMap((copier) => copier.owned);
    const unowned = Array.from({ length: PARTITIONS }, (_, partition) => `${NAME}-${partition}`).flatMap(
      (name) => {
        const count = owned.filter((each) => each === name).length;
        return count === 1 ? [] : [`${name} has ${count} owners among the copiers`];
      },
    );
    const open = [...this.#context.image().transactions.values()].flatMap(({ transactionalId, state }) =>
      state === 'Empty' || state.startsWith('Complete')
        ? []
        : [`the transaction of ${transactionalId} waits in ${state}`],
    );
    // A paused copier may be the only one that claims a partition, for a moment, after the group has removed it.
    const removed = [...this.#processes.values()].flatMap((copier) =>
      copier.owned.length > 0 && !copier.isMember
        ? [`${copier.name} waits to notice that it was removed`]
        : [],
    );
    return [...unowned, ...removed, ...open];
  }

  #kill(copier: Copier, id: number): void {
    const { world, random } = this.#context;
    copier.crash();
    world.schedule(random.between(1, AWAY_MS_MAX), 'copier is back', () => {
      if (this.#copiers[id] === copier) this.#copiers[id] = this.#start(copier.machineName, id);
    });
  }

  /** Starts a copier on a machine, killing the previous one. */
  #start(name: string, id: number): Copier {
    const client = this.#context.machine(name);
    this.#processes.get(name)?.crash();
    if (!client.machine.running) client.machine.restart();
    const copier = new Copier(this.#context, client, this.#topic, `copier-${id}`);
    this.#processes.set(name, copier);
    return copier;
  }

  /**
   * Pauses a copier. With `isReplaced`, starts a replacement, as a supervisor would, so the copier becomes a
   * zombie.
   */
  #pause(id: number, isReplaced: boolean): void {
    const { world, random } = this.#context;
    const copier = this.#copiers[id] as Copier;
    const { machine } = this.#context.machine(copier.machineName);
    if (machine.paused || !machine.running) return;
    machine.pause();
    world.schedule(random.between(1, PAUSE_MS_MAX), 'end of pause', () => {
      if (machine.paused) machine.resume();
    });
    if (isReplaced) this.#replace(copier, id);
  }

  #replace(copier: Copier, id: number): void {
    const { machineName: name } = copier;
    const other = name.startsWith(TWIN) ? name.slice(TWIN.length) : TWIN + name;
    copier.isReplaced = true;
    void copier.ended.then(() => copier.crash());
    this.#copiers[id] = this.#start(other, id);
  }
}
