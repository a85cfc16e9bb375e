/** What the parts of an instance share, and their common handling of failed records. */

import type { Admin } from '../../client/admin/admin.ts';
import type { Cluster } from '../../core/client/cluster/cluster.ts';
import type { Semantics } from '../admin/streams-semantics.ts';
import { ProcessingError } from '../errors.ts';
import type { RawRecord, Topology } from '../topology/types.ts';
import type { CodeId } from './code-id.ts';
import type { DeadLetters } from './dead-letters.ts';
import { RestartError, reasonOf } from './failures.ts';
import type { Settings } from './options.ts';
import type { LocalState } from './storage.ts';
import type { Telemetry } from './telemetry.ts';

export interface Context {
  readonly cluster: Cluster;
  readonly admin: Admin;
  readonly settings: Settings;
  /** `Instance.fitTopology` may replace it, before any store is open. */
  topology: Topology;
  readonly state: LocalState;
  readonly telemetry: Telemetry;
  readonly codeId: CodeId;
  /** Undefined unless `onError` names a topic. */
  readonly deadLetters: DeadLetters | undefined;
  /** The checks at start set it, before any task exists. */
  semantics: Semantics;
  /** Set once the nodes have rejected the metadata of a commit as too large. */
  commitsMinimalMetadata?: boolean;
}

const LOOKUP_MS = 30_000;

/** The options of all consumers. The runtime seeks every partition, and never lets a position be reset silently. */
export const READER_OPTIONS = {
  autoCommit: false,
  from: 'earliest',
  autoOffsetReset: 'none',
  isolationLevel: 'read_committed',
  pollRecordsMax: 1_000,
  prefetchBytesMax: 16_777_216,
} as const;

export const lookupDeadline = ({ runtime }: Cluster): number => runtime.clock.monotonicMs() + LOOKUP_MS;

/** Throws the error of a failed record if the policy is `stop`, and otherwise reports it. */
export function reportOrStop({ settings, telemetry }: Context, error: ProcessingError): void {
  if (settings.onError === 'stop') throw error;
  const { topic, partition, offset } = error;
  telemetry.counts.recordsFailed++;
  telemetry.warn(
    { topic, partition, offset, reason: reasonOf(error.cause) },
    'A record could not be processed',
  );
  telemetry.events.emit('recordFailed', { error });
}

/**
 * Waits for a record's schema, and returns an error if the record is to blame for a failure.
 * @throws RestartError if the registry is unavailable, so that no error policy skips a valid record
 */
export async function awaitSchema(
  loading: Promise<unknown>,
  record: RawRecord,
): Promise<ProcessingError | undefined> {
  try {
    await loading;
    return undefined;
  } catch (cause) {
    const error = new ProcessingError('DESERIALIZATION_FAILED', record, cause);
    if ((cause as { readonly retriable?: unknown } | undefined)?.retriable === false) return error;
    throw new RestartError(error.message, { cause });
  }
}
