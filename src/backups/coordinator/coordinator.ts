/**
 * The backup coordinator, which runs on the active controller. It grants the holds that suspend the deletion
 * of records, ends those that are not renewed, and serves the cut of each backup.
 */

import { SteppedJobs, type Steps } from '../../core/cluster/coordinator/stepped-jobs.ts';
import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { inOrder } from '../../core/cluster/metadata/in-order.ts';
import { Leadership } from '../../core/cluster/metadata/leadership.ts';
import type { MetadataRecord } from '../../core/cluster/metadata/records.ts';
import { encodeSnapshot } from '../../core/cluster/metadata/snapshot.ts';
import { gauge } from '../../core/platform/metrics/declare.ts';
import type { Logger, Meter, Timers } from '../../core/platform/ports.ts';
import type { AnyApi, RequestOf, ResponseOf } from '../../core/protocol/api.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../core/protocol/feature-levels.ts';
import {
  BeginBackup,
  DescribeBackups,
  EndBackup,
  ReadBackupMetadata,
  RenewBackup,
} from '../protocol/messages/backups.ts';
import { type CutSources, takeCut } from './cut.ts';

const LEASE_MS = 60_000;
const TICK_MS = 10_000;
/** Each running backup can keep a metadata snapshot in memory. Further backups wait for their turn. */
const HOLDS_MAX = 8;
const EXCLUSIONS_MAX = 1000;
const LOCATION_LENGTH_MAX = 4096;
const PAGE_BYTES = 512 * 1024;
const BACKUP_ID = /^[\w.-]{1,64}$/;

export const BACKUP_METRICS = {
  age: gauge('odradek_backup_age_seconds', {
    help: 'Age of the state in the last complete backup, absent before the first one. Reported by the active controller',
    worry: 'it exceeds the interval between your backups: check the output of `odradek backup create`',
  }),
  running: gauge('odradek_backups_running', {
    help: 'Running backups. Reported by the active controller',
    worry: 'it stays above 0: retention and compaction wait until a backup has copied their topic',
  }),
} as const;

interface BackupCoordinatorOptions extends CutSources {
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
}

/** The state of one Raft term. The maps are keyed by hold id. */
interface Term {
  /** Monotonic times. A new coordinator grants every hold a full lease. */
  readonly expiresMs: Map<number, number>;
  readonly snapshots: Map<number, Promise<Uint8Array>>;
  /** Cuts run one at a time, because overlapping ones could pause transaction markers indefinitely. */
  isCutting: boolean;
}

type Handles<A> = (request: RequestOf<A>) => Promise<ResponseOf<A>>;

/** Unless this node is the active controller, every request fails with NOT_CONTROLLER. */
export class BackupCoordinator {
  readonly #options: BackupCoordinatorOptions;
  readonly #leadership: Leadership<Term>;
  readonly #encodings: SteppedJobs;

  constructor(options: BackupCoordinatorOptions) {
    const { timers, clock, logger, log, meter } = options;
    this.#options = options;
    this.#encodings = new SteppedJobs(timers);
    this.#leadership = new Leadership({
      timers,
      notLeaderError: 'NOT_CONTROLLER',
      tickMs: TICK_MS,
      onTick: (term) => this.#expire(term),
      onTickError: (error) => logger.warn({ error }, 'Could not check the holds of backups'),
      onStop: (term) => term.snapshots.clear(),
    });
    meter?.onScrape((sample) => {
      if (!this.#leadership.term) return;
      const { backupHolds, lastBackup } = log.speculativeImage();
      sample(BACKUP_METRICS.running, backupHolds.size);
      if (lastBackup) sample(BACKUP_METRICS.age, Math.max(0, clock.wallMs() - lastBackup.timeMs) / 1000);
    });
  }

  /** Activates the coordinator. */
  onLeader(): void {
    this.#leadership.start(() => ({ expiresMs: new Map(), snapshots: new Map(), isCutting: false }));
  }

  /** Deactivates the coordinator. */
  onNotLeader(): void {
    this.#leadership.stop();
  }

  /** Returns the handler of an API, if this coordinator serves it. */
  handlerOf(api: AnyApi): ((request: never) => Promise<unknown>) | undefined {
    if (api === BeginBackup) return this.#begin;
    if (api === ReadBackupMetadata) return this.#readMetadata;
    if (api === RenewBackup) return this.#renew;
    if (api === EndBackup) return this.#end;
    return api === DescribeBackups ? this.#describe : undefined;
  }

  readonly #begin: Handles<typeof BeginBackup> = async ({ backupId, excludedTopics = [] }) => {
    const { log, clock, logger } = this.#options;
    const term = this.#leadership.requireTerm();
    const before = log.speculativeImage();
    checkRequest(before, backupId);
    if (excludedTopics.length > EXCLUSIONS_MAX)
      throw new KafkaError(
        'INVALID_REQUEST',
        `a backup can have at most ${EXCLUSIONS_MAX} exclusions; use prefixes`,
      );
    const replaced = removalsOf(before, backupId);
    if (term.isCutting || before.backupHolds.size - replaced.length >= HOLDS_MAX)
      throw new KafkaError('THROTTLING_QUOTA_EXCEEDED', 'other backups are running; wait for them to finish');
    const holdId = before.index + 1;
    const hold = { type: 'BackupHold', backupId, holdId, startedMs: Math.floor(clock.wallMs()) } as const;
    term.isCutting = true;
    try {
      const { image, cut } = await takeCut(
        this.#options,
        await log.propose([...replaced, hold]),
        excludedTopics,
      );
      this.#leadership.checkCurrent(term);
      this.#forgetEnded(term);
      term.snapshots.set(holdId, this.#encodings.run(snapshotOf(image)));
      logger.info({ backupId, index: image.index }, 'A backup began');
      return { holdId, leaseMs: LEASE_MS, cut };
    } catch (error) {
      this.#remove(holdId);
      this.#leadership.checkCurrent(term);
      throw error;
    } finally {
      term.isCutting = false;
    }
  };

  readonly #readMetadata: Handles<typeof ReadBackupMetadata> = async ({ holdId, position }) => {
    const snapshot = await this.#leadership.requireTerm().snapshots.get(holdId);
    if (!snapshot)
      throw new KafkaError('RESOURCE_NOT_FOUND', 'the controller no longer has the metadata of the backup');
    if (position < 0 || position >= snapshot.length) throw new KafkaError('POSITION_OUT_OF_RANGE');
    return { sizeBytes: snapshot.length, data: snapshot.subarray(position, position + PAGE_BYTES) };
  };

  readonly #renew: Handles<typeof RenewBackup> = async ({ holdId, copiedTopicIds }) => {
    const { log, clock } = this.#options;
    const term = this.#leadership.requireTerm();
    const { backupHolds, topics } = log.speculativeImage();
    const hold = backupHolds.get(holdId);
    if (!hold)
      throw new KafkaError(
        'RESOURCE_NOT_FOUND',
        `the hold of the backup was not renewed within ${LEASE_MS} ms`,
      );
    term.expiresMs.set(holdId, clock.monotonicMs() + LEASE_MS);
    const topicIds = [...new Set(copiedTopicIds)].filter((id) => topics.has(id) && !hold.released.has(id));
    if (topicIds.length === 0) await log.confirm();
    else {
      // A backup copies the metadata before any topic.
      term.snapshots.delete(holdId);
      await log.propose([{ type: 'ReleaseBackupTopics', holdId, topicIds }]);
    }
    return {};
  };

  readonly #end: Handles<typeof EndBackup> = async ({ backupId, completed, location = '' }) => {
    const { log, logger } = this.#options;
    const image = log.speculativeImage();
    checkRequest(image, backupId);
    const records = removalsOf(image, backupId);
    if (completed) records.push({ type: 'LastBackup', backupId, ...completed });
    const isStorable = location !== '' && location.length <= LOCATION_LENGTH_MAX;
    if (completed && isStorable && image.featureLevel >= FEATURE_LEVEL.backupLocations)
      records.push({ type: 'BackupLocation', location });
    await log.propose(records);
    logger.info({ backupId, isComplete: completed !== null }, 'A backup ended');
    return {};
  };

  readonly #describe: Handles<typeof DescribeBackups> = async ({ topicId = '' }) => {
    const { backupHolds, lastBackup } = await this.#options.log.read();
    const running = inOrder(backupHolds)
      .filter(([, { released }]) => !released.has(topicId))
      .map(([, { backupId, startedMs }]) => ({ backupId, startedMs }));
    return { running, last: lastBackup };
  };

  #expire(term: Term): void {
    const { log, clock, logger } = this.#options;
    const nowMs = clock.monotonicMs();
    for (const [holdId, { backupId }] of inOrder(log.speculativeImage().backupHolds)) {
      const expiresMs = term.expiresMs.get(holdId) ?? nowMs + LEASE_MS;
      term.expiresMs.set(holdId, expiresMs);
      if (nowMs < expiresMs) continue;
      logger.warn({ backupId }, 'A backup stopped responding; retention and compaction resume');
      this.#remove(holdId);
    }
    this.#forgetEnded(term);
  }

  #forgetEnded({ expiresMs, snapshots }: Term): void {
    const { backupHolds } = this.#options.log.speculativeImage();
    for (const map of [expiresMs, snapshots])
      for (const holdId of map.keys()) if (!backupHolds.has(holdId)) map.delete(holdId);
  }

  #remove(holdId: number): void {
    // If the removal is not committed, the hold expires.
    this.#options.log.propose([{ type: 'RemoveBackupHold', holdId }]).catch(() => {});
  }
}

function checkRequest(image: MetadataImage, backupId: string): void {
  requireLevel(image, FEATURE_LEVEL.backups, 'backups require');
  if (!BACKUP_ID.test(backupId))
    throw new KafkaError('INVALID_REQUEST', 'a backup id must consist of 1 to 64 letters, digits and "._-"');
}

function removalsOf({ backupHolds }: MetadataImage, backupId: string): MetadataRecord[] {
  const hold = backupHolds.find((each) => each.backupId === backupId);
  return hold ? [{ type: 'RemoveBackupHold', holdId: hold.holdId }] : [];
}

function* snapshotOf(image: MetadataImage): Steps<Uint8Array> {
  const parts: Uint8Array[] = [];
  for (const part of encodeSnapshot(image)) {
    if (part.length === 0) yield;
    else parts.push(part);
  }
  const snapshot = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let position = 0;
  for (const part of parts) {
    snapshot.set(part, position);
    position += part.length;
  }
  return snapshot;
}
