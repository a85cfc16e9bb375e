import { InvariantViolation } from '../invariants/violation.ts';
import { Acting } from './acting.ts';
import { Copier, originOf } from './copier.ts';
import { Producing } from './producing.ts';
import { Reading } from './reading.ts';
import type { TextRecord } from './recorder.ts';
import { SideTopic } from './side-topic.ts';
import type { Workload, WorkloadContext, WorkloadKind, WorkTopic } from './workload.ts';

const NAME = 'copied';
const PARTITIONS = 3;
const COPIERS = 2;
const STRIKE_MS = 5000;
const PAUSE_MS_MAX = 12_000;
/** A process that was killed is back after this time at most. */
const AWAY_MS_MAX = 6000;
const TWIN = 'twin-of-';

/**
 * An exactly-once job: what is written to the first partition is copied to the second, and from there to the third. Its
 * instances are killed and restarted, stand still, and lose their transactional ids to others; still each partition must
 * show what the first one does. The pause is that between two writes.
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
      new Producing(context, { name: `${NAME}-p`, topic: { ...topic, partitions: 1 }, burstMax: 3 }),
      new Copiers(context, topic),
      new Copies(context, topic),
    ]);
  },
};

/** Reads all the while what is committed, and compares the partitions. */
class Copies implements Workload {
  readonly #context: WorkloadContext;
  readonly #reading: Reading;
  #reader = '';
  /** The values that each partition has shown, as they were written at first. */
  #origins: string[][] = [];

  constructor(context: WorkloadContext, topic: WorkTopic) {
    this.#context = context;
    this.#reading = new Reading(context, {
      name: `${NAME}-r`,
      topic,
      isolationLevel: 'read_committed',
      onRecords: (records, { processName }) => this.#onRecords(records, processName),
    });
  }

  /** It reads on until the last record is copied. */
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

  async lookAtTheEnd(): Promise<void> {
    const counts = this.#origins.map(({ length }) => length);
    if (counts.some((count) => count !== this.#written()))
      throw new InvariantViolation('not copied exactly once', `${this.#written()} records, shown ${counts}`);
  }

  /** The number of records in the first partition, which has no others, and no markers. */
  #written(): number {
    const { cluster, image } = this.#context;
    const { topicId = '', leader = -1 } = image().topicByName(NAME)?.partitions[0] ?? {};
    const node = cluster.nodes.find(({ id }) => id === leader)?.node;
    return node?.replicas.partition(topicId, 0)?.log?.highWatermark ?? 0;
  }

  #onRecords(records: readonly TextRecord[], reader: string): void {
    // Another process begins anew.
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
  readonly #acting: Acting;
  /** By machine, the last process on it. */
  readonly #processes = new Map<string, Copier>();

  constructor(context: WorkloadContext, topic: WorkTopic) {
    this.#context = context;
    this.#topic = topic;
    this.#copiers = Array.from({ length: COPIERS }, (_, id) => this.#start(`copier-${id}`, id));
    const { random } = context;
    const machine = context.machine('copier-strikes');
    this.#acting = new Acting({ ...context, pauseMs: STRIKE_MS }, machine, async () => {
      this.#standStill(random.between(0, COPIERS - 1), random.chance(0.5));
    });
  }

  get killable(): readonly { crash(): void }[] {
    return this.#copiers.map((copier, id) => ({ crash: () => this.#kill(copier, id) }));
  }

  /** The instances go on until all is copied. */
  stop(): void {
    this.#acting.stop();
  }

  /** Every partition has one owner, and one that stood still has learned that it is none any more. No transaction is open. */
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
    return [...unowned, ...open];
  }

  #kill(copier: Copier, id: number): void {
    const { world, random } = this.#context;
    copier.crash();
    world.schedule(random.between(1, AWAY_MS_MAX), 'copier is back', () => {
      if (this.#copiers[id] === copier) this.#copiers[id] = this.#start(copier.machineName, id);
    });
  }

  /** Whatever runs on the machine is killed, and the next process begins. */
  #start(name: string, id: number): Copier {
    const client = this.#context.machine(name);
    this.#processes.get(name)?.crash();
    if (!client.machine.running) client.machine.restart();
    const copier = new Copier(this.#context, client, this.#topic, `copier-${id}`);
    this.#processes.set(name, copier);
    return copier;
  }

  /** An instance stands still for a while. Whoever runs it may take it for dead, and start another in its place. */
  #standStill(id: number, isReplaced: boolean): void {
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
