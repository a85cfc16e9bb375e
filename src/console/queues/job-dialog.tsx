import { useMemo, useState } from 'preact/hooks';
import { stringifyExact } from '../../client/exact-json.ts';
import type { FoundJob, JobState } from '../../client/index.ts';
import { printable, printableLines } from '../../platform/text/printable.ts';
import { Feed, useFeeds } from '../feed.ts';
import { RecordDialog } from '../records/record-dialog.tsx';
import { admin } from '../session.ts';
import { duration, time } from '../text/format.ts';
import { Dialog, Form } from '../ui/dialog.tsx';
import { Failure } from '../ui/failure.tsx';
import { notify } from '../ui/notice.tsx';

/** An unfinished job with a status is found by one lookup. Any other may require a scan, so it is polled rarely. */
const POLL_INTERVAL_MS = { live: 1_000, other: 15_000 };
const FINAL: readonly JobState[] = ['completed', 'failed', 'cancelled'];
const TEXT_LENGTH_MAX = 5_000;

interface Props {
  readonly queue: string;
  readonly id: string;
  readonly mayCancel: boolean;
  readonly close: () => void;
}

/** Follows one job, and cancels it. */
export function JobDialog({ queue, id, mayCancel, close }: Props) {
  const feed = useMemo(
    () =>
      new Feed(
        async () => ({ found: await admin().findJob(queue, id) }),
        (last) =>
          POLL_INTERVAL_MS[last?.found?.status && !FINAL.includes(last.found.state) ? 'live' : 'other'],
      ),
    [queue, id],
  );
  useFeeds(feed);
  const [record, openRecord] = useState<FoundJob['job']>();
  const found = feed.value.value?.found;
  if (record) return <RecordDialog position={record} mayWrite={false} close={() => openRecord(undefined)} />;
  const cancel = async () => {
    if (!(await admin().cancelJob(queue, id)))
      throw new Error('The job has finished, or it is running and has no status through which to stop it.');
    notify(`Cancelled job ${printable(id)}`);
    close();
  };
  return (
    <Dialog title={`Job ${printable(id)}`} close={close} isWide>
      <div class="record job">
        {feed.error.value && <Failure error={feed.error.value} />}
        {!feed.value.value && !feed.error.value && <p class="waiting">Searching…</p>}
        {feed.value.value && !found && (
          <p class="empty">There is no such job. A completed job is found only while it has a status.</p>
        )}
        {found && (
          <dl class="headers">
            {factsOf(found).map(([title, fact]) => (
              <div key={title}>
                <dt>{title}</dt>
                <dd>
                  <bdi>{fact}</bdi>
                </dd>
              </div>
            ))}
          </dl>
        )}
        {found?.job && (
          <button type="button" onClick={() => openRecord(found.job)}>
            Show the record
          </button>
        )}
      </div>
      {found && mayCancel && !FINAL.includes(found.state) && (
        <Form submit={cancel} action="Cancel this job" isDanger>
          {null}
        </Form>
      )}
    </Dialog>
  );
}

function factsOf({ state, status, job, delayedUntil, deadLetter }: FoundJob): (readonly [string, string])[] {
  const record = job ?? deadLetter;
  const at = (ms: number | null | undefined) => (typeof ms === 'number' ? time(ms) : undefined);
  const text = (bytes: Uint8Array | null | undefined) =>
    bytes && new TextDecoder().decode(bytes.subarray(0, 4 * TEXT_LENGTH_MAX));
  const facts = {
    State: typeof job?.runningMs === 'number' ? `${state} for ${duration(job.runningMs)}` : state,
    Attempts: status?.attempts ?? record?.attempts,
    Added: at(status?.addedAt ?? job?.timestamp),
    Due: at(delayedUntil ?? job?.retryAtMs),
    Started: at(status?.startedAt),
    Finished: at(status?.finishedAt ?? deadLetter?.failedAtMs),
    Worker: job?.worker,
    Parent: status?.parent,
    Children: status?.children,
    Key: text(record?.key),
    Value: text(record?.value),
    Progress: status?.progress === undefined ? undefined : stringifyExact(status.progress),
    Result: status?.result === undefined ? undefined : stringifyExact(status.result),
    Error: deadLetter?.error ?? status?.error,
    Stack: deadLetter?.stack,
  };
  return Object.entries(facts).flatMap(([title, fact]) => {
    if (fact === undefined || fact === null) return [];
    const whole = String(fact);
    const shown = whole.length > TEXT_LENGTH_MAX ? `${whole.slice(0, TEXT_LENGTH_MAX)}…` : whole;
    return [[title, printableLines(shown)] as const];
  });
}
