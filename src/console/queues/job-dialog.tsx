import { useMemo, useState } from 'preact/hooks';
import type { DeadLetter, FoundJob, JobRecord, JobState } from '../../client/index.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { parsePosition } from '../../queues/client/admin/dead-letter-records.ts';
import { queueTopicNames } from '../../queues/client/names.ts';
import { lastStackOf, nameOf, withoutLog } from '../../queues/client/tracking/job-details.ts';
import { Feed, useFeeds } from '../feed.ts';
import { RecordDialog } from '../records/record-dialog.tsx';
import { admin } from '../session.ts';
import { duration, time } from '../text/format.ts';
import { Dialog } from '../ui/dialog.tsx';
import { Failure } from '../ui/failure.tsx';
import { type Action, Actions, endOf, Facts, headersText, isInStatusTopic, textOf } from './job-details.tsx';
import type { TabProps } from './queue-access.ts';

/** An unfinished job with a status is found by one lookup. Any other may require a scan, so it is polled rarely. */
const POLL_INTERVAL_MS = { live: 1_000, other: 15_000 };
const FINAL: readonly JobState[] = ['completed', 'failed', 'cancelled'];

interface Found extends FoundJob {
  readonly tracked?: JobRecord | undefined;
  readonly log?: readonly string[];
}

interface Props extends TabProps {
  readonly id: string;
  /** Shows this dead letter instead of the newest job with the id. */
  readonly letter?: DeadLetter;
  readonly close: () => void;
}

/** Follows one job, and promotes, retries or cancels it. */
export function JobDialog(props: Props) {
  const { queue, id, changed, close } = props;
  const feed = useMemo(
    () =>
      new Feed(
        async () => ({ found: await find(props) }),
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

async function find({ queue, jobs, id, letter }: Props): Promise<Found | undefined> {
  if (letter && !isInStatusTopic(letter)) return { id, state: 'failed', deadLetter: letter };
  const found = await admin().findJob(queue.name, id);
  if (!found?.status) return found;
  const [tracked, log] = await Promise.all([jobs.getJob(id), jobs.getJobLogs(id).catch(withoutLog)]);
  return { ...found, tracked, log };
}

function actionsOn(found: FoundJob, { queue, jobs, mayWrite }: TabProps): Action[] {
  const { id, state, status, delayedUntil, deadLetter } = found;
  const actions: Action[] = [];
  if (!(status ? mayWrite('status') : mayWrite())) return actions;
  // A short backoff of a plain job is kept by its partition, where it cannot be changed.
  if (
    status ? state === 'delayed' || state === 'retrying' : delayedUntil !== undefined && mayWrite('delayed')
  )
    actions.push({
      title: 'Promote this job',
      effect: 'The job enters the queue now instead of at its due time.',
      run: () => jobs.promote(id),
      refusal: 'The job is no longer delayed.',
      done: `Promoted job ${printable(id)}`,
    });
  if (deadLetter ? deadLetter.hasPayload && mayWrite('dead') : FINAL.includes(state))
    actions.push({
      title: state === 'completed' ? 'Run this job again' : 'Retry this job',
      effect: 'The job enters the queue again, and starts with its first attempt.',
      // The ids of plain jobs can repeat, so their dead letters are selected by position.
      run: async () =>
        deadLetter && !status
          ? (await admin().redriveDeadLetters(queue.name, [deadLetter])).count > 0
          : jobs.retry(id),
      refusal: 'The job has already been retried or removed, or its value is missing or too large.',
      done: `Job ${printable(id)} is in the queue again`,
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

function factsOf({ state, status, job, delayedUntil, delayedJob, deadLetter, tracked, log }: Found) {
  const record = job ?? deadLetter;
  const content = record ?? delayedJob;
  const at = (ms: number | null | undefined) => (typeof ms === 'number' ? time(ms) : undefined);
  return {
    State: typeof job?.runningMs === 'number' ? `${state} for ${duration(job.runningMs)}` : state,
    Attempts: status?.attempts ?? record?.attempts,
    Added: at(status?.addedAt ?? job?.timestamp),
    Due: at(delayedUntil ?? job?.retryAtMs),
    Started: at(status?.startedAt),
    Finished: at(status?.finishedAt ?? deadLetter?.failedAtMs),
    Worker: job?.worker,
    Name: nameOf(tracked ?? status, record?.headers),
    Parent: status?.parent,
    Children: status?.children,
    Key: tracked?.key ?? textOf(content?.key ?? undefined),
    Options: textOf(tracked?.options),
    Headers: headersText(tracked?.headers ?? record?.headers),
    Value: textOf(tracked && 'value' in tracked ? tracked.value : content?.value),
    Progress: textOf(status?.progress),
    Result: textOf((tracked ?? status)?.result),
    Error: deadLetter?.error ?? status?.error,
    Stack: deadLetter?.stack ?? lastStackOf(tracked?.headers),
    Log: endOf(log?.join('\n')),
  };
}
