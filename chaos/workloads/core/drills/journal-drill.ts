/**
 * Changes several logs of one directory at once, and crashes their machine every few operations. In a cluster, a
 * crash rarely follows a truncation or a deletion so closely that the journal still has the old entries.
 */

import { sleep } from '../../../../src/core/platform/time/retry.ts';
import { KafkaError } from '../../../../src/core/protocol/errors/errors.ts';
import { stampBatch } from '../../../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../../../src/core/protocol/records/record-batch-builder.ts';
import { decodeRecords } from '../../../../src/core/protocol/records/record-decoder.ts';
import { DEFAULT_LOG_CONFIG, type LogConfig } from '../../../../src/core/storage/log/log-config.ts';
import { LogDirectory, type LogPolicy } from '../../../../src/core/storage/log/log-directory.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { InvariantViolation } from '../../../invariants/violation.ts';
import type { SimNode } from '../../../sim/node.ts';
import type { Prng } from '../../../sim/prng.ts';
import type { SimWorld } from '../../../sim/world.ts';
import type { WorkloadKind } from '../../workload.ts';

const TOPIC = 'JournalDrillJournalDrA';
const PARTITIONS = 4;
/** This partition is compacted. */
const COMPACTED = 0;
const KEYS = 3;
const CRASHES = 25;
const POLICY: LogPolicy = {
  mayCompact: () => true,
  confirmCompaction: async () => true,
  mayPad: () => true,
  mayCheckpoint: () => true,
  mayJournal: () => true,
  isHeld: () => false,
  remoteOf: () => undefined,
};

export const journalDrill: WorkloadKind = {
  name: 'journalDrill',
  pausesMs: [],
  start: ({ world, random }) => ({
    stop() {},
    waitingFor: () => [],
    finalCheck: () => new JournalDrill(world, random).run(),
  }),
};

interface Model {
  readonly partition: number;
  readonly config: LogConfig;
  /** The value at each offset that the log may have. */
  readonly values: string[];
  /** The log must have the records below this offset. */
  syncedOffset: number;
}

export class JournalDrill {
  readonly #world: SimWorld;
  readonly #random: Prng;
  readonly #machine: SimNode;
  readonly #models: readonly Model[];
  #count = 0;

  constructor(world: SimWorld, random: Prng) {
    this.#world = world;
    this.#random = random;
    this.#machine = world.node('journaled');
    this.#models = Array.from({ length: PARTITIONS }, (_, partition) => {
      const plain = { ...DEFAULT_LOG_CONFIG, retentionMs: -1, segmentBytes: random.pick([3000, 100_000]) };
      const compacted = { ...plain, isCompacted: true, segmentMs: 40, minCleanableDirtyRatio: 0 };
      return { partition, config: partition === COMPACTED ? compacted : plain, values: [], syncedOffset: 0 };
    });
  }

  async run(): Promise<void> {
    const machine = this.#machine;
    for (let crash = 0; crash < CRASHES; crash++) {
      const { promise: failed, fail } = failure();
      const directory = await Promise.race([this.#open(fail), failed]);
      for (const model of this.#models) await Promise.race([this.#verify(directory, model), failed]);
      for (const model of this.#models) this.#change(directory, model).catch(fail);
      await Promise.race([this.#disturb(), failed]);
      this.#crash();
      machine.disk.clearFaults();
      if (!this.#random.chance(0.3)) continue;
      this.#open(fail).catch(fail);
      await Promise.race([this.#wait(this.#random.between(0, 20)), failed]);
      this.#crash();
    }
  }

  #open(crash: (error: Error) => void): Promise<LogDirectory> {
    const { disk, clock, timers, random, logger } = this.#machine.platform;
    const limits = {
      journalBytesMax: this.#random.pick([4000, 2 ** 20, 2 ** 20]),
      checkpointIntervalMs: this.#random.pick([30, 5000]),
      compactionIntervalMs: 20,
      tailCacheBytesMax: 0,
      directBytesPerSecondMin: 1,
      diskFreeBytesMin: 0,
      diskFullRetryMs: 10,
    };
    return LogDirectory.open({
      disk,
      clock,
      timers,
      random,
      logger,
      crash,
      limits,
      dir: '/log',
      policy: POLICY,
    });
  }

  /** Lets the logs change for a while, sometimes with a full disk. */
  async #disturb(): Promise<void> {
    const { disk } = this.#machine;
    await this.#wait(this.#random.between(0, 150));
    if (this.#random.chance(0.2)) disk.capacityBytes = disk.usedBytes + this.#random.between(0, 2000);
    if (this.#random.chance(0.2))
      disk.inject({ operation: 'sync', code: 'ENOSPC', path: this.#random.pick(['.journal', '0.log']) });
    await this.#wait(this.#random.between(0, 40));
    disk.clearFaults();
    await this.#wait(this.#random.pick([0, 40]));
  }

  #crash(): void {
    if (this.#random.chance(0.5)) this.#machine.powerLoss();
    else this.#machine.processCrash();
    this.#machine.restart();
  }

  #wait(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#world.schedule(delayMs, 'journal drill', resolve));
  }

  /** Runs random operations on one log until the process crashes. */
  async #change(directory: LogDirectory, model: Model): Promise<void> {
    const { timers } = this.#machine.platform;
    for (;;) {
      try {
        await this.#step(directory, model);
      } catch (error) {
        if (!(error instanceof KafkaError) || error.code !== 'KAFKA_STORAGE_ERROR') throw error;
        if (directory.get(TOPIC, model.partition)?.failed) throw error;
      }
      await sleep(timers, this.#random.pick([0.5, 1, 2, 3, 40]));
    }
  }

  async #step(directory: LogDirectory, model: Model): Promise<void> {
    const log = await directory.create(TOPIC, model.partition, model.config);
    const { values, partition } = model;
    const shrink = async (offset: number, act: () => Promise<void>) => {
      log.onSynced = () => {};
      model.syncedOffset = Math.min(model.syncedOffset, offset);
      await act();
      values.length = offset;
    };
    const dice = this.#random.float();
    const offset = Math.max(log.highWatermark, log.logEndOffset - this.#random.pick([1, 2, 5]));
    if (dice < 0.06) await shrink(offset, () => log.truncateTo(offset));
    else if (dice < 0.08) await shrink(0, () => log.resetTo(0));
    else if (dice < 0.11) await shrink(0, () => directory.remove(TOPIC, partition));
    else if (dice < 0.15) await this.#compare(log, model);
    else if (dice < 0.18 && partition !== COMPACTED) {
      log.setHighWatermark(log.syncedOffset);
      await log.advanceLogStartOffset(log.highWatermark);
    } else this.#append(log, model);
  }

  #append(log: PartitionLog, model: Model): void {
    log.onSynced = () => {
      model.syncedOffset = log.syncedOffset;
      if (model.partition === COMPACTED) log.setHighWatermark(log.syncedOffset);
    };
    const value = `${this.#count++}`.padEnd(this.#random.chance(0.02) ? 9000 : this.#random.pick([10, 300]));
    const text = new TextEncoder();
    const builder = new RecordBatchBuilder({ sizeBytesMax: 2 ** 20 });
    builder.tryAppend({
      timestamp: 0,
      key: text.encode(`${log.logEndOffset % KEYS}`),
      value: text.encode(value),
    });
    const batch = builder.build();
    stampBatch(batch, 0, log.logEndOffset, 0);
    // A follower also uses direct I/O.
    log.appendAsFollower(batch);
    model.values.push(value);
  }

  async #verify(directory: LogDirectory, model: Model): Promise<void> {
    const log = await directory.create(TOPIC, model.partition, model.config);
    const { logEndOffset } = log;
    check(log.failed === undefined, 'log corrupt after a crash', log);
    check(logEndOffset >= model.syncedOffset, 'synced records lost in a restart', log);
    check(logEndOffset <= model.values.length, 'removed records are back', log);
    model.values.length = logEndOffset;
    model.syncedOffset = logEndOffset;
    await this.#compare(log, model);
  }

  async #compare(log: PartitionLog, { values, partition }: Model): Promise<void> {
    const { logStartOffset, logEndOffset } = log;
    const found = new Set<number>();
    for (let from = logStartOffset; from < logEndOffset;) {
      const { records, nextOffset } = await log.read(from, 2 ** 20, logEndOffset);
      for (const { offset, value } of records.flatMap((batch) => decodeRecords(batch))) {
        check(
          value !== null && new TextDecoder().decode(value) === values[offset],
          'removed records are back',
          log,
        );
        found.add(offset);
      }
      from = nextOffset;
    }
    const keptOffset = Math.max(logStartOffset, partition === COMPACTED ? logEndOffset - KEYS : 0);
    for (let offset = keptOffset; offset < logEndOffset; offset++)
      check(found.has(offset), 'record missing', log);
  }
}

function check(
  holds: boolean,
  rule: string,
  { partition, logStartOffset, logEndOffset }: PartitionLog,
): void {
  if (!holds)
    throw new InvariantViolation(rule, `partition ${partition} has ${logStartOffset}..${logEndOffset}`);
}

/** Returns a promise that rejects with the first error passed to `fail`. */
function failure(): { promise: Promise<never>; fail(error: unknown): void } {
  let fail: (error: unknown) => void = () => {};
  const promise = new Promise<never>((_, reject) => {
    fail = reject;
  });
  return { promise, fail };
}
