/** The metadata that sinks commit with their offsets. A restore recognizes the group of a sink by it. */

/** The metadata of a commit that has nothing else to say. */
export const SINK_COMMIT = 'sink';
/** Precedes the name of the file that a sink is about to upload. */
export const NEXT_FILE_PREFIX = 'next file: ';
/** Precedes the position that the destination had when records went to the dead-letter topic. */
export const DEAD_LETTERS_PREFIX = 'dead letters since ';
/** Precedes the code and the remedy of the error that stopped the sink, as `CODE: remedy`. */
export const FAILURE_PREFIX = 'sink failed: ';
/** Precedes the number of the partition's records that the destination keeps until they fit their table. */
export const DEFERRED_PREFIX = 'sink deferred: ';
/**
 * Replaces `SINK_COMMIT` once the destination has received records of the topic, because offsets also advance without
 * a write. It has this form so that release 1.0.0 recognizes the group of a sink, and shows no problem.
 */
export const WRITTEN_COMMIT = `${DEFERRED_PREFIX}0`;
/** Follows a failure that has replaced `WRITTEN_COMMIT`. Release 1.0.0 shows it as a part of the remedy. */
export const WRITTEN_SUFFIX = ' (The sink has written records before.)';

/** True if this metadata shows that the destination has received records. Release 1.0.0 never commits it. */
export const showsWrite = (metadata: string | null): boolean =>
  metadata === WRITTEN_COMMIT ||
  (!!metadata?.startsWith(FAILURE_PREFIX) && metadata.endsWith(WRITTEN_SUFFIX));

/** True if a sink committed this metadata. */
export const isSinkCommit = (metadata: string): boolean =>
  metadata === SINK_COMMIT ||
  metadata.startsWith(FAILURE_PREFIX) ||
  metadata.startsWith(DEFERRED_PREFIX) ||
  metadata.startsWith(NEXT_FILE_PREFIX) ||
  metadata.startsWith(DEAD_LETTERS_PREFIX);

/** Returns the number of deferred records that this metadata shows. */
export const deferredOf = (metadata: string | null | undefined): number =>
  (metadata?.startsWith(DEFERRED_PREFIX) && Number(metadata.slice(DEFERRED_PREFIX.length))) || 0;

/** Why a running sink has paused a partition, and since when. */
export interface ShownPause {
  readonly code: string;
  readonly sinceMs: number;
}

/** It starts with `FAILURE_PREFIX`, so that earlier releases recognize the group of a sink. */
const PAUSE = /^sink failed: paused by (\w+) since (\d{1,15})\n/;

/** Puts a pause before the metadata, which must stay because it can name a file or count deferred records. */
export const withPause = (metadata: string | null, pause: ShownPause | undefined): string | null =>
  pause ? `${FAILURE_PREFIX}paused by ${pause.code} since ${pause.sinceMs}\n${metadata ?? ''}` : metadata;

export const withoutPause = (metadata: string | null | undefined): string | null =>
  metadata?.replace(PAUSE, '') ?? null;

export function pauseOf(metadata: string | null | undefined): ShownPause | undefined {
  const [, code, sinceMs] = PAUSE.exec(metadata ?? '') ?? [];
  return code === undefined ? undefined : { code, sinceMs: Number(sinceMs) };
}
