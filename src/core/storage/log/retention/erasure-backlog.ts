/**
 * Dates the offsets of a log that wait for erasure. The dates come from the node's clock, because producers choose the
 * timestamps of records, and they are part of the offsets checkpoint, so that a restart keeps them. Does no I/O.
 */

/** The offsets that began to wait within one `batchMs`. The span starts where the previous one ends. */
interface Span {
  readonly endOffset: number;
  readonly sinceMs: number;
  /** The time at which the span stopped growing, or -1 while it grows. */
  readonly closedMs: number;
}

/** Oldest first. Only the last span can be open. */
export type Backlog = readonly Span[];

export interface PendingErasure {
  /** The records below the log start that are still in a file. */
  readonly deleted: Backlog;
  /** The records that compaction has not seen, each of which may replace another. */
  readonly uncompacted: Backlog;
  /** The earliest delete horizon of a compacted tombstone: -1 if there is none, and undefined if unknown. */
  readonly horizonMs: number | undefined;
  /** The compacted records among which tombstones may remain. It is absent if their dates are unknown. */
  readonly compacted?: Backlog;
}

/** What the last compaction since startup did with tombstones. */
export interface LastPurge {
  readonly atMs: number;
  /** The tombstones from this offset on stayed for a group, even if they had expired. */
  readonly heldFromOffset: number;
  /** The offset of the first tombstone that remains. */
  readonly firstOffset: number;
}

export const NOTHING_PENDING: PendingErasure = { deleted: [], uncompacted: [], horizonMs: undefined };

/** Enough for a whole deadline. Each closed span costs a segment, so a blocked log stops closing them. */
const SPANS_MAX = 10;

/** Compactions can divide spans, so a deadline has more compacted ones. */
const COMPACTED_SPANS_MAX = 2 * SPANS_MAX;

/**
 * Returns the backlog for the offsets from `doneOffset` to `endOffset`. A span closes after `batchMs`, or when the oldest
 * one has waited for `rewriteMs`.
 */
export function observed(
  backlog: Backlog,
  { doneOffset, endOffset }: { readonly doneOffset: number; readonly endOffset: number },
  nowMs: number,
  batchMs: number,
  rewriteMs = Number.POSITIVE_INFINITY,
): Backlog {
  if (doneOffset >= endOffset) return backlog.length === 0 ? backlog : [];
  // The log may have been truncated, and the clock set back.
  const spans = backlog
    .filter((span) => span.endOffset > doneOffset)
    .map((span) => ({
      endOffset: Math.min(span.endOffset, endOffset),
      sinceMs: Math.min(span.sinceMs, nowMs),
      closedMs: Math.min(span.closedMs, nowMs),
    }));
  const last = spans.at(-1);
  if (last && last.closedMs < 0) {
    last.endOffset = endOffset;
    const rewriteAtMs = (spans[0] ?? last).sinceMs + rewriteMs;
    const isOver = nowMs - last.sinceMs >= batchMs || (last.sinceMs < rewriteAtMs && rewriteAtMs <= nowMs);
    if (isOver && spans.length < SPANS_MAX) last.closedMs = nowMs;
  } else if (!last || last.endOffset < endOffset) spans.push({ endOffset, sinceMs: nowMs, closedMs: -1 });
  return spans;
}

/** Adds the offsets up to `endOffset`, which another log has had since `sinceMs`. */
export function withCopied(backlog: Backlog, endOffset: number, sinceMs: number, batchMs: number): Backlog {
  const last = backlog.at(-1);
  if (!last) return [{ endOffset, sinceMs, closedMs: -1 }];
  const earlier = backlog.slice(0, -1);
  if (last.closedMs >= 0)
    return [...backlog, { endOffset, sinceMs: Math.max(sinceMs, last.closedMs), closedMs: -1 }];
  if (sinceMs - last.sinceMs < batchMs || backlog.length >= SPANS_MAX)
    return [...earlier, { ...last, endOffset }];
  return [...earlier, { ...last, closedMs: sinceMs }, { endOffset, sinceMs, closedMs: -1 }];
}

/**
 * Adds the spans of `uncompacted` that compaction has reached, and keeps only the offsets from `doneOffset` to
 * `endOffset`.
 */
export function withCompacted(
  backlog: Backlog,
  uncompacted: Backlog,
  { doneOffset, endOffset }: { readonly doneOffset: number; readonly endOffset: number },
  nowMs: number,
  batchMs: number,
): Backlog {
  const spans: Span[] = [];
  for (const span of [...backlog, ...uncompacted]) {
    const last = spans.at(-1);
    const end = Math.min(span.endOffset, endOffset);
    if (end <= (last?.endOffset ?? doneOffset)) continue;
    const closedMs = span.closedMs < 0 ? nowMs : Math.min(span.closedMs, nowMs);
    const sinceMs = Math.min(span.sinceMs, nowMs);
    const fits = last && (sinceMs <= last.sinceMs || closedMs - last.sinceMs <= batchMs);
    if (last && (fits || spans.length === COMPACTED_SPANS_MAX))
      spans[spans.length - 1] = { endOffset: end, sinceMs: last.sinceMs, closedMs };
    else spans.push({ endOffset: end, sinceMs, closedMs });
  }
  return spans;
}

/** Returns the end of the spans that were closed by a time, or 0. */
export function closedOffset(backlog: Backlog, byMs = Number.POSITIVE_INFINITY): number {
  return backlog.findLast(({ closedMs }) => closedMs >= 0 && closedMs <= byMs)?.endOffset ?? 0;
}

/** Encodes the field of the offsets checkpoint. It is empty if there is nothing to remember. */
export function encodePending({ deleted, uncompacted, horizonMs, compacted }: PendingErasure): string {
  if (deleted.length === 0 && uncompacted.length === 0 && horizonMs === undefined) return '';
  const text = (backlog: Backlog): string =>
    backlog.map(({ endOffset, sinceMs, closedMs }) => `${endOffset}:${sinceMs}:${closedMs}`).join(',');
  return `${text(deleted)};${text(uncompacted)};${horizonMs ?? ''}${compacted ? `;${text(compacted)}` : ''}`;
}

export function decodePending(field: string): PendingErasure {
  const [deleted, uncompacted, horizonMs, compacted] = field.split(';');
  const spans = (text: string | undefined): Backlog =>
    (text ? text.split(',') : []).map((span) => {
      const [endOffset = 0, sinceMs = 0, closedMs = -1] = span.split(':').map(Number);
      return { endOffset, sinceMs, closedMs };
    });
  return {
    deleted: spans(deleted),
    uncompacted: spans(uncompacted),
    horizonMs: horizonMs ? Number(horizonMs) : undefined,
    ...(compacted !== undefined && { compacted: spans(compacted) }),
  };
}
