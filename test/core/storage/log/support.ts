/** Helpers for the log tests: batches with recognizable contents, and a log directory on a simulated machine. */

import type { SimNode } from '../../../../chaos/sim/node.ts';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import { COMPRESSION, type CompressionId } from '../../../../src/core/protocol/codecs/compression.ts';
import { RecordBatchBuilder } from '../../../../src/core/protocol/records/record-batch-builder.ts';
import { decodeRecords } from '../../../../src/core/protocol/records/record-decoder.ts';
import {
  DEFAULT_LOG_CONFIG,
  type LogConfig,
  type LogLimits,
} from '../../../../src/core/storage/log/log-config.ts';
import { LogDirectory, type LogPolicy } from '../../../../src/core/storage/log/log-directory.ts';
import type { FetchedRecords } from '../../../../src/core/storage/log/log-state.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';

export const TOPIC = 'AAAAAAAAAAAAAAAAAAAAAA';
export const PARTITION_DIR = `/data/log/${TOPIC}-0`;
/** Limits with which small batches take the path of large ones, straight to their segment. */
export const NO_JOURNAL = { journalBytesMax: 0 };

export interface BatchOptions {
  readonly producerId?: number;
  readonly producerEpoch?: number;
  readonly baseSequence?: number;
  readonly timestamp?: number;
  /** The key of every record. */
  readonly key?: string;
  readonly compression?: CompressionId;
  readonly transactional?: boolean;
}

/** Builds a batch with one record per value, as a producer would send it. */
export function batch(values: readonly string[], options: BatchOptions = {}): Uint8Array {
  const { producerId = -1, producerEpoch = -1, baseSequence = -1, timestamp = 1000 } = options;
  const { compression = COMPRESSION.none, transactional = false } = options;
  const builder = new RecordBatchBuilder({ sizeBytesMax: 2 ** 20, compression, transactional });
  const key = options.key === undefined ? null : new TextEncoder().encode(options.key);
  for (const value of values) builder.tryAppend({ timestamp, key, value: new TextEncoder().encode(value) });
  return builder.build({ producerId, producerEpoch, baseSequence });
}

/** Decodes batches into pairs of offset and value. */
export function valuesIn(records: readonly Uint8Array[]): [offset: number, value: string][] {
  return records.flatMap((bytes) =>
    decodeRecords(bytes).map(({ offset, value }): [number, string] => [
      offset,
      new TextDecoder().decode(value ?? new Uint8Array(0)),
    ]),
  );
}

function config(changes: Partial<LogConfig> = {}): LogConfig {
  return { ...DEFAULT_LOG_CONFIG, retentionMs: -1, ...changes };
}

/** The policy of an upgraded cluster without backups or tiered storage. */
export const PERMIT_ALL: LogPolicy = {
  mayCompact: () => true,
  confirmCompaction: async () => true,
  mayShift: () => true,
  mayPad: () => true,
  mayCheckpoint: () => true,
  mayJournal: () => true,
  isHeld: () => false,
  remoteOf: () => undefined,
};

/** A simulated machine whose log directory persists across crashes. */
export class TestNode {
  readonly world: SimWorld;
  readonly node: SimNode;
  readonly config: LogConfig;
  readonly limits: Partial<LogLimits>;
  /** Tests may change it while the directory is open. */
  readonly policy = { ...PERMIT_ALL };

  constructor(seed: number, changes: Partial<LogConfig> = {}, limits: Partial<LogLimits> = {}) {
    this.world = new SimWorld({ seed });
    this.node = this.world.node('broker');
    this.config = config(changes);
    this.limits = limits;
  }

  openDirectory(): Promise<LogDirectory> {
    const { disk, clock, timers, random, logger, crash } = this.node.platform;
    const options = { disk, clock, timers, random, logger, crash, dir: '/data/log', limits: this.limits };
    return LogDirectory.open({ ...options, config: this.config, policy: this.policy });
  }

  async open(): Promise<LogDirectory> {
    return this.settle(this.openDirectory());
  }

  async openLog(): Promise<PartitionLog> {
    const directory = await this.open();
    return this.settle(directory.create(TOPIC, 0, this.config));
  }

  settle<T>(promise: Promise<T>): Promise<T> {
    return this.world.settle(promise);
  }

  /** Runs the simulation until all appended records are synced. */
  async sync(log: PartitionLog): Promise<void> {
    const isSynced = () => log.syncedOffset === log.logEndOffset && log.failed === undefined;
    if (!(await this.world.runUntil(isSynced, 60_000))) throw new Error('the log was not synced');
  }

  crash(kind: 'process' | 'power'): void {
    if (kind === 'process') this.node.processCrash();
    else this.node.powerLoss();
    this.node.restart();
  }

  /** Crashes the node, restarts it and returns the recovered log. */
  async reopenLog(after: 'process' | 'power'): Promise<PartitionLog> {
    this.crash(after);
    const log = (await this.open()).get(TOPIC, 0);
    if (log === undefined) throw new Error('the log is gone');
    return log;
  }

  async read(
    log: PartitionLog,
    offset: number,
    bytesMax = 2 ** 20,
    endOffset = log.logEndOffset,
  ): Promise<FetchedRecords> {
    return this.settle(Promise.resolve(log.read(offset, bytesMax, endOffset)));
  }

  /** Returns the offset and value of every record in the log. */
  async readAll(log: PartitionLog, bytesMax = 2 ** 20): Promise<[number, string][]> {
    const values: [number, string][] = [];
    for (let offset = log.logStartOffset; offset < log.logEndOffset;) {
      const { records, nextOffset } = await this.read(log, offset, bytesMax);
      if (records.length === 0) throw new Error(`no records at offset ${offset}`);
      values.push(...valuesIn(records));
      offset = nextOffset;
    }
    return values;
  }
}
