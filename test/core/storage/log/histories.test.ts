/**
 * Runs appends, truncations, retention, log start changes and shutdowns concurrently on several logs, with
 * crashes and power losses. Each recovered log must match one of its earlier states in records, leader epochs
 * and producer states.
 */
import { expect, test } from 'vitest';
import { Prng } from '../../../../chaos/sim/prng.ts';
import type { LogDirectory } from '../../../../src/core/storage/log/log-directory.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { runs } from '../../../runs.ts';
import { batch, TestNode, TOPIC } from './support.ts';

/** A record in the model, linked to the record before it. */
interface Entry {
  readonly offset: number;
  readonly epoch: number;
  readonly before: Entry | undefined;
}

/** Builds the batch for an entry, with a producer id that no other batch uses. */
function record({ offset, epoch }: Entry): Uint8Array {
  const producer = { producerId: epoch * 1000 + offset, producerEpoch: 0, baseSequence: 0 };
  return batch([`${epoch} ${'x'.repeat((offset * 37) % 90)}`], producer);
}

function entries(last: Entry | undefined): Entry[] {
  const all: Entry[] = [];
  for (let entry = last; entry !== undefined; entry = entry.before) all.unshift(entry);
  return all;
}

class Run {
  readonly #random: Prng;
  readonly #node: TestNode;
  #directory!: LogDirectory;
  #log!: PartitionLog;
  #epoch = 1;
  #last: Entry | undefined;
  /** Every entry that has been the log's last entry since it was opened. */
  #ends = new Set<Entry | undefined>();
  /** The last synced entry. The entries up to it must survive a crash. */
  #synced: Entry | undefined;
  #isTruncating = false;

  constructor(seed: number) {
    this.#random = new Prng(`${seed}`);
    const limits = {
      tailCacheBytesMax: 300,
      openFilesMax: 3,
      retentionIntervalMs: 1e9,
      checkpointIntervalMs: this.#random.pick([20, 5000]),
    };
    this.#node = new TestNode(seed, { segmentBytes: this.#random.pick([100, 300, 600]) }, limits);
  }

  async run(): Promise<void> {
    await this.#open();
    for (let restarts = 0; restarts < 3; restarts++) {
      for (let steps = this.#random.between(1, 12); steps > 0; steps--) await this.#act();
      if (this.#random.chance(0.5)) this.#directory.close().catch(() => {});
      await this.#wait(40);
      this.#crash();
      if (this.#random.chance(0.5)) {
        this.#node.openDirectory().catch(() => {});
        await this.#wait(60);
        this.#crash();
      }
      await this.#open();
      await this.#check();
    }
  }

  async #open(): Promise<void> {
    this.#directory = await this.#node.open();
    this.#log = await this.#node.settle(this.#directory.create(TOPIC, 0, this.#node.config));
    this.#log.onSynced = ({ syncedOffset }) => {
      if (!this.#isTruncating) this.#synced = this.#entryBefore(syncedOffset);
    };
  }

  #crash(): void {
    expect(this.#node.node.crashes).toEqual([]);
    this.#node.crash(this.#random.pick(['process', 'power']));
  }

  async #wait(stepsMax: number): Promise<void> {
    for (let steps = this.#random.between(0, stepsMax); steps > 0; steps--) await this.#node.world.step();
  }

  #entryBefore(offset: number): Entry | undefined {
    return entries(this.#last).findLast((entry) => entry.offset < offset);
  }

  async #act(): Promise<void> {
    const [log, random] = [this.#log, this.#random];
    const { logStartOffset, logEndOffset, syncedOffset } = log;
    switch (
      random.pick(['append', 'append', 'append', 'wait', 'run', 'start', 'retention', 'truncate', 'others'])
    ) {
      case 'append':
        for (let count = this.#isTruncating ? 0 : random.between(1, 5); count > 0; count--) {
          this.#last = { offset: log.logEndOffset, epoch: this.#epoch, before: this.#last };
          this.#ends.add(this.#last);
          log.appendAsLeader(record(this.#last), this.#epoch, 0);
        }
        break;
      case 'wait':
        return this.#wait(20);
      case 'run':
        return this.#node.world.run(this.#node.world.nowMs + random.pick([5, 50, 6000]));
      case 'start':
        log.setHighWatermark(syncedOffset);
        log.advanceLogStartOffset(random.between(logStartOffset, log.highWatermark)).catch(() => {});
        break;
      case 'retention':
        log.setHighWatermark(syncedOffset);
        log.setConfig({ ...this.#node.config, retentionMs: random.pick([0, -1]), retentionBytes: 300 });
        this.#directory.applyRetention(1_000_000).catch(() => {});
        break;
      case 'truncate':
        if (!this.#isTruncating) this.#truncate(random.between(logStartOffset, logEndOffset));
        break;
      case 'others':
        for (let partition = 1; partition < 4; partition++) {
          const other = await this.#node.settle(this.#directory.create(TOPIC, partition, this.#node.config));
          if (other.isTruncating) continue;
          other.appendAsLeader(batch(['other']), this.#epoch, 0);
          other.truncateTo(random.between(0, other.logEndOffset)).catch(() => {});
        }
    }
  }

  #truncate(offset: number): void {
    this.#last = this.#entryBefore(offset);
    this.#ends.add(this.#last);
    if (this.#synced !== undefined && this.#synced.offset >= offset) this.#synced = this.#last;
    this.#isTruncating = true;
    const done = () => {
      this.#isTruncating = false;
      this.#epoch += 1;
    };
    this.#log.truncateTo(offset).then(done, () => {});
  }

  async #check(): Promise<void> {
    const log = this.#log;
    const { logStartOffset, logEndOffset } = log;
    expect(log.failed).toBeUndefined();
    const values = await this.#node.readAll(log);
    const epochOf = (value: string | undefined) => Number(value?.split(' ')[0]);
    const lastEpoch = values.length > 0 ? epochOf(values.at(-1)?.[1]) : log.epochAt(logEndOffset - 1);
    // An in-flight truncation may have been partly applied.
    const all = [...this.#ends].flatMap(entries);
    const last = all.find(({ offset, epoch }) => offset === logEndOffset - 1 && epoch === lastEpoch);
    const history = entries(last);
    expect(history.length).toBe(logEndOffset);
    if (this.#synced !== undefined) expect(history).toContain(this.#synced);
    const kept = history.slice(logStartOffset);
    expect(values.map(([offset, value]) => [offset, epochOf(value), log.epochAt(offset)])).toEqual(
      kept.map(({ offset, epoch }) => [offset, epoch, epoch]),
    );
    const retries = history.map((entry) => log.appendAsLeader(record(entry), this.#epoch + 1, 0));
    expect(retries).toEqual(
      history.map(({ offset }) => ({ baseOffset: offset, lastOffset: offset, duplicate: true })),
    );
    this.#last = last;
    this.#synced = last;
    this.#ends = new Set([last]);
    this.#isTruncating = false;
    this.#epoch += 2;
  }
}

test('a crash during concurrent operations recovers each log to one of its earlier states', async () => {
  const first = Number(process.env.SEED ?? 1);
  for (let seed = first; seed < first + Number(process.env.LOG_RUNS ?? runs(300)); seed++) {
    await new Run(seed).run().catch((error: unknown) => {
      throw new Error(`SEED=${seed} LOG_RUNS=1`, { cause: error });
    });
  }
});
