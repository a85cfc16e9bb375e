/** Derives the state of each kind of connector from what it keeps in the cluster. */

import type { MirrorStatus } from '../../../core/client/admin/operation-types.ts';
import type { CommittedOffset } from '../../../core/client/admin/types.ts';
import {
  deferredOf,
  FAILURE_PREFIX,
  pauseOf,
  WRITTEN_SUFFIX,
  withoutPause,
} from '../../../core/client/sink-commits.ts';
import {
  type Gap,
  type OutboxStatus,
  type SourceStatus,
  STATUS_ENTRIES_MAX,
  STATUS_INTERVAL_MS,
} from '../status.ts';
import { type Connector, counted, type Problem, problemOf } from './connector.ts';

/** A source that has missed three reports is down. */
export const SILENCE_MS_MAX = 3 * STATUS_INTERVAL_MS;
/** The alert `OdradekOutboxStuck` uses the same age. */
const OUTBOX_AGE_MS_MAX = 60_000;
const RETAINS_WAL = 'A replication slot retains WAL until its source runs again or is removed.';

export function sourceOf(name: string, status: SourceStatus, nowMs: number): Connector {
  const { atMs: sinceMs, error = '', lagBytes, tables, snapshots, stale, staleCount, gap, outbox } = status;
  const hasOnlyOutbox = outbox?.readsSlot === false;
  const state = status.state === 'running' && nowMs - sinceMs > SILENCE_MS_MAX ? 'down' : status.state;
  const problems: Problem[] = [];
  if (state !== 'running') {
    const [message, repair] = {
      failed: [error, status.advice ?? 'Correct the cause, and restart the source.'],
      down: ['The source no longer reports its status.', 'Check its process, its log and its database.'],
      stopped: ['The source was shut down.', 'Start the source, or remove it.'],
    }[state];
    problems.push(
      problemOf(state, message ?? '', {
        repair: hasOnlyOutbox ? repair : `${repair} ${RETAINS_WAL}`,
        sinceMs,
      }),
    );
  } else if (outbox) problems.push(...outboxProblems(outbox, sinceMs));
  if (state === 'running' && status.creatingSlot)
    problems.push(slotProblem(status.creatingSlot.blockingPids));
  for (const { table, topic, cause, message, repair, sinceMs } of stale)
    problems.push(problemOf(cause, message, { subject: `${table} (topic ${topic})`, repair, sinceMs }));
  if (staleCount > stale.length)
    problems.push(
      problemOf('stale', `The source's log names ${counted(staleCount - stale.length, 'more stale table')}.`),
    );
  if (gap) problems.push(gapProblem(gap));
  const rows = snapshots.reduce((sum, each) => sum + each.rows, 0);
  const reading =
    snapshots.length > 0 ? `, ${counted(snapshots.length, 'snapshot')} at ${counted(rows, 'row')}` : '';
  const backlog = outbox && state === 'running' ? ` with ${counted(outbox.rows, 'row')} to deliver` : '';
  const delivering = outbox ? `, outbox table${backlog}` : '';
  const lag = hasOnlyOutbox ? outbox.rows : lagBytes;
  return {
    kind: 'source',
    name,
    state,
    // The lag has grown since the last report.
    lag: state === 'running' ? lag : null,
    lagUnit: hasOnlyOutbox ? 'records' : 'bytes',
    staleCount,
    summary: hasOnlyOutbox ? 'outbox table' : counted(tables, 'table') + reading + delivering,
    problems,
  };
}

function slotProblem(blockingPids: readonly number[]): Problem {
  const blocker = blockingPids.length > 0 ? ` It now waits for the process ${blockingPids.join(', ')}.` : '';
  return problemOf(
    'creating-slot',
    'The source captures no change until PostgreSQL has created its replication slot.',
    {
      repair: `Wait for the open write transactions of all databases of the server, or end them.${blocker}`,
    },
  );
}

function gapProblem({ atMs, reason, afterMs, untilMs }: Gap): Problem {
  const after = afterMs === undefined ? 'the last delivered one' : new Date(afterMs).toISOString();
  const until = untilMs === undefined ? 'the new slot is complete' : new Date(untilMs).toISOString();
  return problemOf('gap', `Commits after ${after} and until ${until} may be missing: ${reason}`, {
    repair: 'Send the outbox messages of the gap again, unless the outbox has a table.',
    sinceMs: atMs,
  });
}

function outboxProblems({ table, ageMs, atMs }: OutboxStatus, reportedMs: number): Problem[] {
  const stuck = (message: string, sinceMs: number): Problem[] => [
    problemOf('outbox-stuck', message, { subject: table, repair: "Check the source's log.", sinceMs }),
  ];
  if (reportedMs - atMs > SILENCE_MS_MAX) return stuck('The source no longer reads its outbox table.', atMs);
  return ageMs > OUTBOX_AGE_MS_MAX ? stuck('A row has waited for more than a minute.', atMs - ageMs) : [];
}

export const unknownSource = (name: string, problem: Problem): Connector => ({
  kind: 'source',
  name,
  state: 'unknown',
  lag: null,
  lagUnit: 'bytes',
  staleCount: null,
  summary: '',
  problems: [problem],
});

function pauseProblems({ topic, partition, offset, metadata }: CommittedOffset): Problem[] {
  const pause = pauseOf(metadata);
  if (!pause) return [];
  const other = pause.code === 'RECORD_REJECTED' ? ' To divert the record instead, set deadLetterTopic.' : '';
  return [
    problemOf(pause.code, `The partition is paused at offset ${offset}. The sink's log has the reason.`, {
      subject: `${topic}-${partition}`,
      repair: `Correct the cause, and the sink resumes by itself.${other}`,
      sinceMs: pause.sinceMs,
    }),
  ];
}

export function sinkOf(
  name: string,
  processes: number,
  committed: readonly CommittedOffset[],
  lag: number | null,
): Connector {
  const paused = committed.flatMap(pauseProblems);
  const offsets = committed.map((each) => ({ ...each, metadata: withoutPause(each.metadata) }));
  // The process that takes over a partition removes its failure.
  const failed = processes > 0 ? [] : offsets.filter(({ metadata }) => metadata?.startsWith(FAILURE_PREFIX));
  const problems = failed.slice(0, STATUS_ENTRIES_MAX).map(({ topic, partition, offset, metadata }) => {
    const [, cause = 'failed', repair = null] =
      /^(\w+): (.*)$/s.exec(metadata?.slice(FAILURE_PREFIX.length).replace(WRITTEN_SUFFIX, '') ?? '') ?? [];
    return cause === 'RECORD_REJECTED'
      ? problemOf(cause, `The sink stopped at offset ${offset}. Its log has the reason.`, {
          subject: `${topic}-${partition}`,
          repair,
        })
      : problemOf(cause, 'The sink has failed. Its log has the reason.', { repair });
  });
  if (processes === 0 && failed.length === 0)
    problems.push(
      problemOf('stopped', 'No process of the sink is running.', {
        repair: 'Check its log and start it, or delete its group if it is no longer needed.',
      }),
    );
  const deferring = offsets.filter(({ metadata }) => deferredOf(metadata) > 0);
  const staleCount =
    paused.length + deferring.length + problems.filter(({ subject }) => subject !== null).length;
  problems.push(...paused.slice(0, STATUS_ENTRIES_MAX));
  for (const { topic, partition, metadata } of deferring.slice(0, STATUS_ENTRIES_MAX))
    problems.push(
      problemOf(
        'deferred',
        `The table lacks ${counted(deferredOf(metadata), 'record')} that it cannot accept yet.`,
        {
          subject: `${topic}-${partition}`,
          repair: 'If this lasts, correct the cause in the column "reason" of the table odradek_deferred.',
        },
      ),
    );
  const topics = counted(new Set(offsets.map(({ topic }) => topic)).size, 'topic');
  return {
    kind: 'sink',
    name,
    state: processes > 0 ? 'running' : failed.length > 0 ? 'failed' : 'stopped',
    lag,
    lagUnit: 'records',
    staleCount,
    summary: `${topics}, ${counted(processes, 'process', 'processes')}`,
    problems,
  };
}

const MIRROR_REPAIRS: Readonly<Record<string, string>> = {
  stopped: 'Delete the copy to start again, or promote it with --force.',
  retrying: 'The mirror continues by itself once the cause is corrected.',
  promoting: 'Run "odradek mirror promote" again, unless it is still running.',
};

export function mirrorOf({
  name,
  source,
  activeProcess,
  failure,
  topics,
  notCopied,
}: MirrorStatus): Connector {
  const copied = topics.filter(({ state }) => state !== 'promoted');
  const ended = failure ? 'failed' : 'stopped';
  const state = activeProcess ? 'running' : copied.length > 0 ? ended : 'promoted';
  const message = failure
    ? (failure.message ?? 'The process has crashed, or can no longer reach the cluster.')
    : 'No process of the mirror is running.';
  const stale = copied.flatMap(({ name: subject, state, problem }) => {
    const repair = MIRROR_REPAIRS[state];
    return repair ? problemOf(state, problem ?? 'The promotion is unfinished.', { subject, repair }) : [];
  });
  const repair = 'Check its log and start it, or promote its topics.';
  const problems = [
    ...(state === ended ? [problemOf(state, message, { repair })] : []),
    ...stale,
    ...(state === 'promoted' ? [] : notCopied.map((note) => problemOf('not-copied', note))),
    ...copied.flatMap(({ name: subject, warnings }) =>
      warnings.map((text) => problemOf('warning', text, { subject })),
    ),
  ];
  const omitted = problems.splice(STATUS_ENTRIES_MAX).length;
  if (omitted > 0) problems.push(problemOf('more', `"odradek mirror status" shows ${omitted} more.`));
  return {
    kind: 'mirror',
    name,
    state,
    lag: state === 'running' ? copied.reduce((sum, { lagRecords }) => sum + lagRecords, 0) : null,
    lagUnit: 'records',
    staleCount: stale.length,
    summary: `${counted(topics.length, 'topic')} from ${source}`,
    problems,
  };
}
