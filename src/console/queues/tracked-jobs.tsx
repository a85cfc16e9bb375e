/** Lists a queue's jobs by state. Only tracked ones have a record while they wait for children, or once finished. */

import { useMemo } from 'preact/hooks';
import type { JobRecord, JobState } from '../../client/index.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { JOB_STATES } from '../../queues/protocol/messages/list-jobs.ts';
import { Feed, useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { count, duration, shortCount } from '../text/format.ts';
import type { Column } from '../ui/table.tsx';
import { textOf } from './job-details.tsx';
import { Excerpt, ID_COLUMN, JobList, PAGE_JOBS, relative, VALUE_COLUMN } from './job-list.tsx';
import type { TabProps } from './queue-access.ts';

export const CompletedJobs = (props: TabProps) => (
  <section class="panel jobs">
    <List {...props} state="completed" what="completed jobs" />
  </section>
);

export const WaitingParents = (props: TabProps) => (
  <section class="panel jobs">
    <List {...props} state="waiting-children" what="jobs that wait for their children" />
  </section>
);

export function JobsByState(props: TabProps) {
  const { path, query } = route.value;
  const state = JOB_STATES.find((each) => each === query.state) ?? 'waiting';
  // The list shows the error if this fails.
  const counts = useMemo(() => new Feed(() => props.jobs.countJobs(), 3_000), []);
  useFeeds(counts);
  const known = counts.error.value ? undefined : counts.value.value;
  return (
    <section class="panel jobs">
      <div class="panel-head">
        <select
          aria-label="State"
          value={state}
          onChange={({ currentTarget }) => go(path, { state: currentTarget.value })}
        >
          {JOB_STATES.map((each) => (
            <option key={each} value={each}>
              {each} ({known ? shortCount(known[each]) : '–'})
            </option>
          ))}
        </select>
      </div>
      <List {...props} state={state} what={`jobs in the state ${state}`} />
    </section>
  );
}

export function List({
  jobs,
  queue,
  state,
  what,
}: TabProps & { readonly state: JobState; readonly what: string }) {
  const isFinal = state === 'completed' || state === 'failed' || state === 'cancelled';
  return (
    <JobList
      what={what}
      load={(from) => jobs.listJobs({ state, from, limit: PAGE_JOBS, order: isFinal ? 'newest' : 'oldest' })}
      columns={[ID_COLUMN, ...(queue.claimable ? [NAME] : []), ...COLUMNS[state], VALUE_COLUMN]}
    >
      {(state === 'completed' || state === 'cancelled') && (
        <p>
          This list has only tracked jobs: those with a jobId, in a flow, from BullMQ, or of a queue with the
          option track.
        </p>
      )}
    </JobList>
  );
}

const when = (title: string, field: 'addedAt' | 'dueAt' | 'startedAt' | 'finishedAt'): Column<JobRecord> => ({
  title,
  width: 1.2,
  cell: (job) => (job[field] === undefined ? '–' : relative(job[field])),
});

const text = (title: string, field: 'progress' | 'result' | 'error'): Column<JobRecord> => ({
  title,
  width: 2.5,
  narrowWidth: 2,
  cell: (job) => <Excerpt text={(field === 'error' ? job.error : textOf(job[field])) ?? '–'} />,
});

const figure = (title: string, cell: Column<JobRecord>['cell']): Column<JobRecord> => ({
  title,
  isNumber: true,
  isExtra: true,
  cell,
});

const ATTEMPTS = figure(
  'Attempts',
  ({ attempts, options }) => `${count(attempts)}${options.attempts ? ` of ${count(options.attempts)}` : ''}`,
);
const NAME: Column<JobRecord> = { title: 'Name', width: 1.5, cell: ({ name }) => printable(name ?? '–') };
const PRIORITY: Column<JobRecord> = { title: 'Priority', cell: ({ options }) => options.priority };

const COLUMNS: Readonly<Record<JobState, readonly Column<JobRecord>[]>> = {
  waiting: [when('Added', 'addedAt'), PRIORITY],
  delayed: [when('Due', 'dueAt'), PRIORITY],
  'waiting-children': [
    when('Added', 'addedAt'),
    { ...figure('Children', ({ children = 0 }) => count(children)), isExtra: false },
  ],
  running: [when('Started', 'startedAt'), ATTEMPTS, text('Progress', 'progress')],
  retrying: [when('Due', 'dueAt'), ATTEMPTS, text('Error', 'error')],
  completed: [
    when('Finished', 'finishedAt'),
    figure('Duration', ({ startedAt, finishedAt }) =>
      startedAt && finishedAt ? duration(Math.max(0, finishedAt - startedAt)) : '–',
    ),
    text('Result', 'result'),
  ],
  failed: [when('Finished', 'finishedAt'), ATTEMPTS, text('Error', 'error')],
  cancelled: [when('Finished', 'finishedAt'), text('Reason', 'error')],
};
