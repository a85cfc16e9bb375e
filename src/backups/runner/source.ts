/** Sends the requests of one backup to the cluster, and retries them across failovers. */

import type { Cluster } from '../../core/client/cluster/cluster.ts';
import type { Attempt } from '../../core/client/cluster/rpc.ts';
import type { Api, RequestOf, ResponseOf } from '../../core/protocol/api.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { levelMessage } from '../../core/protocol/feature-levels.ts';
import { verifyFetched } from '../../core/protocol/reading/verify-fetched.ts';
import {
  BeginBackup,
  type Cut,
  EndBackup,
  ReadBackupMetadata,
  ReadBackupRecords,
  RenewBackup,
} from '../protocol/messages/backups.ts';
import { BackupError } from './errors.ts';

/** The time for which a request to the cluster is retried before the backup fails. */
const RETRY_MS = 60_000;
/** The hold expires anyway, so a failed backup does not wait long to end it. */
const ABANDON_MS = 3_000;

/** A topic of a cut. */
export type CutTopic = Cut['topics'][number];
/** A partition of a cut. */
export type CutPartition = CutTopic['partitions'][number];
/** Consecutive batches of a partition. */
export type BackupChunk = ResponseOf<typeof ReadBackupRecords>;

/** Its methods fail with the `BackupError` INVALIDATED if the cluster can no longer serve the cut. */
export class BackupSource {
  readonly #cluster: Cluster;
  readonly #backupId: string;
  readonly #signal: AbortSignal;

  constructor(cluster: Cluster, backupId: string, signal: AbortSignal) {
    this.#cluster = cluster;
    this.#backupId = backupId;
    this.#signal = signal;
  }

  /** Acquires a hold and a cut. */
  begin(excludedTopics: readonly string[]): Promise<ResponseOf<typeof BeginBackup>> {
    return this.#toController(BeginBackup, {
      backupId: this.#backupId,
      excludedTopics: [...excludedTopics],
    }).catch((cause: unknown) => {
      if (!(cause instanceof KafkaError && cause.code === 'UNSUPPORTED_VERSION')) throw cause;
      throw new KafkaError(cause.code, levelMessage(BeginBackup.since, 'backups require'), { cause });
    });
  }

  /** Extends the hold. Success shows that it has been in force without interruption. */
  async renew(holdId: number, copiedTopicIds: readonly string[]): Promise<void> {
    await this.#toController(RenewBackup, { holdId, copiedTopicIds });
  }

  /** Ends the hold, even after the signal has fired. */
  async end(completed: RequestOf<typeof EndBackup>['completed'], location = ''): Promise<void> {
    const cluster = this.#cluster;
    const deadlineMs = cluster.runtime.clock.monotonicMs() + (completed ? RETRY_MS : ABANDON_MS);
    const request = { backupId: this.#backupId, completed, location };
    await cluster.retry(deadlineMs, (attempt) => cluster.sendAny(EndBackup, request, attempt));
  }

  /** Downloads the metadata snapshot of the cut. */
  async readMetadata(holdId: number): Promise<Uint8Array> {
    let snapshot: Uint8Array | undefined;
    for (let position = 0; ;) {
      const { sizeBytes, data } = await this.#toController(ReadBackupMetadata, { holdId, position });
      snapshot ??= new Uint8Array(sizeBytes);
      snapshot.set(data, position);
      position += data.length;
      if (position === sizeBytes) return snapshot;
    }
  }

  /** Reads from the partition's leader, which was `leaderId` at the cut. */
  readRecords(leaderId: number, request: RequestOf<typeof ReadBackupRecords>): Promise<BackupChunk> {
    const cluster = this.#cluster;
    return this.#retry(async (attempt) => {
      const known = cluster.metadata.partition(request.topic, request.partition);
      const nodeId = known || attempt.number > 0 ? known?.leaderId : leaderId;
      try {
        // If no leader is known, any node can report whether the topic still exists.
        const chunk = await (nodeId === undefined
          ? cluster.sendAny(ReadBackupRecords, request, attempt)
          : cluster.send(nodeId, ReadBackupRecords, request));
        verifyFetched(chunk.records, `${request.topic}-${request.partition}`);
        return chunk;
      } catch (error) {
        cluster.addInterest(request.topic);
        cluster.requestUpdate();
        if (!(error instanceof KafkaError) || error.code === 'OFFSET_OUT_OF_RANGE') throw error;
        throw new KafkaError(
          error.code,
          `cannot read ${request.topic}-${request.partition}: ${error.message}`,
          { cause: error },
        );
      }
    });
  }

  #toController<Request, Response>(api: Api<Request, Response>, request: Request): Promise<Response> {
    return this.#retry((attempt) => this.#cluster.sendAny(api, request, attempt));
  }

  async #retry<T>(send: (attempt: Attempt) => Promise<T>): Promise<T> {
    const deadlineMs = this.#cluster.runtime.clock.monotonicMs() + RETRY_MS;
    try {
      return await this.#cluster.retry(deadlineMs, send, this.#signal);
    } catch (cause) {
      if (
        cause instanceof KafkaError &&
        (cause.code === 'RESOURCE_NOT_FOUND' || cause.code === 'OFFSET_OUT_OF_RANGE')
      )
        throw new BackupError('INVALIDATED', cause.message, { cause });
      throw cause;
    }
  }
}
