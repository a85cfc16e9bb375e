import { useMemo, useState } from 'preact/hooks';
import { parsePosition } from '../../client/admin/queues/dead-letter-records.ts';
import { stringifyExact } from '../../client/exact-json.ts';
import type { DeadLetter, FoundJob, JobState } from '../../client/index.ts';
import { queueTopicNames } from '../../client/queue/names.ts';
import { printable } from '../../platform/text/printable.ts';
import { Feed, useFeeds } from '../feed.ts';
import { RecordDialog } from '../records/record-dialog.tsx';
import { admin } from '../session.ts';
import { duration, time } from '../text/format.ts';
import { Dialog } from '../ui/dialog.tsx';
import { Failure } from '../ui/failure.tsx';
import { type Action, Actions, Facts, headersText, textOf } from './job-details.tsx';
import type { TabProps } from './queue-access.ts';

/** An unfinished job with a status is found by one lookup. Any other may require a scan, so it is polled rarely. */
const POLL_INTERVAL_MS = { live: 1_000, other: 15_000 };
const FINAL: readonly JobState[] = ['completed', 'failed', 'cancelled'];

interface Props extends TabProps {
  readonly id: string;
  /** Shows this dead letter instead of the newest job with the id. */
  readonly letter?: DeadLetter;
  readonly close: () => void;
}

/** Follows one job, and promotes, retries or cancels it. */
export function JobDialog(props: Props) {
  const { queue, id, letter, changed, close } = props;
  const feed = useMemo(
    () =>
      new Feed(
        async (): Promise<{ found: FoundJob | undefined }> => ({
          found: letter ? { id, state: 'failed', deadLetter: letter } : await admin().findJob(queue.name, id),
        }),
        (last) =>
          POLL_INTERVAL_MS[last?.found?.status && !FINAL.includes(last.found.state) ? 'live' : 'other'],
      ),
    [queue.name, id],
  );
  useFeeds(feed);
  const [record, openRecord] = useState<ReturnType<typeof recordOf>>();
  const found = feed.value.value?.found;
  const position = found && recordOf(queue.name, found);
  if (record) return <RecordDialog position={record} mayWrite={false} close={() => openRecord(undefined)} />;
  return (
    <Dialog title={`Job ${printable(id)}`} close={close} isWide>
      <div class="record job">
        {feed.error.value && <Failure error={feed.error.value} />}
        {!feed.value.value && !feed.error.value && <p class="waiting">Searching…</p>}
        {feed.value.value && !found && (
          <p class="empty">There is no such job. A completed job is found only while it has a status.</p>
        )}
        {found && <Facts facts={factsOf(found)} />}
        {position && (
          <button type="button" onClick={() => openRecord(position)}>
            Show the record
          </button>
        )}
      </div>
      <Actions actions={found ? actionsOn(found, props) : []} changed={changed} close={close} />
    </Dialog>
  );
}

const recordOf = (queue: string, { job, deadLetter }: FoundJob) =>
  job ?? (deadLetter && { topic: queueTopicNames(queue).dead, ...parsePosition(deadLetter.position) });

function actionsOn({ id, state, status, deadLetter }: FoundJob, { queue, mayWrite }: TabProps): Action[] {
  const actions: Action[] = [];
  if (!(status ? mayWrite('status') : mayWrite())) return actions;
  if (deadLetter?.hasPayload && mayWrite('dead'))
    actions.push({
      title: 'Retry this job',
      effect: 'The job enters the queue again, and starts with its first attempt.',
      run: async () => (await admin().redriveDeadLetters(queue.name, [deadLetter])).count > 0,
      refusal: 'The job has already been retried or purged, or it exceeds max.message.bytes of the queue.',
      done: `Retried job ${printable(id)}`,
    });
  if (!FINAL.includes(state))
    actions.push({
      title: 'Cancel this job',
      effect: 'The job does not run again, and does not become a dead letter.',
      run: () => admin().cancelJob(queue.name, id),
      refusal: 'The job has finished, or it is running and has no status through which to stop it.',
      done: `Cancelled job ${printable(id)}`,
      isDanger: true,
    });
  return actions;
}

function factsOf({ state, status, job, delayedUntil, delayedJob, deadLetter }: FoundJob) {
  const record = job ?? deadLetter;
  const content = record ?? delayedJob;
  const at = (ms: number | null | undefined) => (typeof ms === 'number' ? time(ms) : undefined);
  const json = (value: unknown) => (value === undefined ? undefined : stringifyExact(value));
  return {
    State: typeof job?.runningMs === 'number' ? `${state} for ${duration(job.runningMs)}` : state,
    Attempts: status?.attempts ?? record?.attempts,
    Added: at(status?.addedAt ?? job?.timestamp),
    Due: at(delayedUntil ?? job?.retryAtMs),
    Started: at(status?.startedAt),
    Finished: at(status?.finishedAt ?? deadLetter?.failedAtMs),
    Worker: job?.worker,
    Parent: status?.parent,
    Children: status?.children,
    Key: textOf(content?.key),
    Headers: headersText(record?.headers),
    Value: textOf(content?.value),
    Progress: json(status?.progress),
    Result: json(status?.result),
    Error: deadLetter?.error ?? status?.error,
    Stack: deadLetter?.stack,
  };
}
