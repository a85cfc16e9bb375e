/** Lists a queue's delayed jobs and schedules. */

import { useMemo } from 'preact/hooks';
import type { DelayedJob, JobSchedule } from '../../client/index.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { Feed, useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { count, time } from '../text/format.ts';
import { Dialog } from '../ui/dialog.tsx';
import { Failure } from '../ui/failure.tsx';
import type { Column } from '../ui/table.tsx';
import { type Action, Actions, Facts, headersText, textOf } from './job-details.tsx';
import { ID_COLUMN, JobList, PAGE_JOBS, relative, VALUE_COLUMN } from './job-list.tsx';
import type { TabProps } from './queue-access.ts';
import { List } from './tracked-jobs.tsx';

type Schedule = JobSchedule<Uint8Array>;

export function DelayedJobs(props: TabProps) {
  const { jobs, queue } = props;
  const claimable = queue.claimable?.delayed ?? 0;
  // The list by state has the names of BullMQ's jobs, but not the long backoffs of the others.
  if (claimable > 0 && claimable === queue.delayed)
    return (
      <section class="panel jobs">
        <List {...props} state="delayed" what="delayed jobs" />
      </section>
    );
  return (
    <section class="panel jobs">
      <JobList
        what="delayed jobs"
        load={async (from) => (await jobs.delayPages()).jobs(PAGE_JOBS, from)}
        columns={DELAYED}
      />
    </section>
  );
}

export function Schedules(props: TabProps) {
  const { path, query } = route.value;
  const { schedule, ...others } = query;
  return (
    <section class="panel jobs">
      <JobList
        what="schedules"
        load={async (from) => (await props.jobs.delayPages()).schedules(PAGE_JOBS, from)}
        columns={SCHEDULES}
        opens="schedule"
      />
      {schedule && <ScheduleDialog key={schedule} {...props} id={schedule} close={() => go(path, others)} />}
    </section>
  );
}

function ruleOf({ cron, timeZone, everyMs }: Schedule): string {
  if (everyMs === null) return printable(`${cron} (${timeZone})`);
  // `duration` rounds, and a rule must be exact.
  const units = { days: 86_400_000, h: 3_600_000, min: 60_000, s: 1_000 };
  const [unit, ms] = Object.entries(units).find(([, size]) => everyMs > size && everyMs % size === 0) ?? [
    'ms',
    1,
  ];
  return `every ${count(everyMs / ms)} ${unit}`;
}

const DELAYED: readonly Column<DelayedJob<Uint8Array>>[] = [
  ID_COLUMN,
  { title: 'Due', width: 1.2, cell: ({ at }) => relative(at) },
  { title: 'Time', isExtra: true, width: 2.4, cell: ({ at }) => time(at) },
  { title: 'Priority', isExtra: true, cell: ({ priority }) => priority },
  VALUE_COLUMN,
];

const SCHEDULES: readonly Column<Schedule>[] = [
  { ...ID_COLUMN, title: 'Schedule' },
  { title: 'Repeats', width: 2.6, cell: ruleOf },
  { title: 'Next job', width: 1.2, narrowWidth: 1.4, cell: ({ at }) => relative(at) },
  VALUE_COLUMN,
];

function ScheduleDialog({
  jobs,
  mayWrite,
  changed,
  id,
  close,
}: TabProps & { readonly id: string; close(): void }) {
  const feed = useMemo(
    () => new Feed(async () => (await (await jobs.delayPages()).schedule(id)) ?? null, 15_000),
    [id],
  );
  useFeeds(feed);
  const schedule = feed.value.value;
  const remove: Action = {
    title: 'Remove this schedule',
    effect: 'The schedule adds no further jobs. Those that it has added stay.',
    done: `Removed schedule ${printable(id)}`,
    isDanger: true,
    run: () => jobs.unschedule(id),
    refusal: 'The schedule no longer exists.',
  };
  return (
    <Dialog title={`Schedule ${printable(id)}`} close={close} isWide>
      <div class="record job">
        {feed.error.value && <Failure error={feed.error.value} />}
        {schedule === undefined && !feed.error.value && <p class="waiting">Searching…</p>}
        {schedule === null && <p class="empty">There is no such schedule.</p>}
        {schedule && (
          <Facts
            facts={{
              Repeats: ruleOf(schedule),
              'Next job': time(schedule.at),
              'Skips a tick': schedule.skipIfUnfinished ? 'while the previous job is unfinished' : 'never',
              Priority: schedule.priority,
              Key: schedule.key,
              Headers: headersText(schedule.headers),
              Value: textOf(schedule.value),
            }}
          />
        )}
      </div>
      <Actions
        actions={schedule && mayWrite(schedule.bullmq ? 'status' : 'delayed') ? [remove] : []}
        changed={changed}
        close={close}
      />
    </Dialog>
  );
}
