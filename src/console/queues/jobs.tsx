import type { ListedJob } from '../../client/index.ts';
import { go, route } from '../navigation.ts';
import { admin } from '../session.ts';
import { count, duration, time } from '../text/format.ts';
import type { Column } from '../ui/table.tsx';
import { ID_COLUMN, JobList, PAGE_JOBS, VALUE_COLUMN } from './job-list.tsx';
import type { TabProps } from './queue-access.ts';
import { List } from './tracked-jobs.tsx';

const STATES = ['waiting', 'running', 'retrying'] as const;

/** Lists the jobs that have entered a queue and are not finished. */
export function Jobs(props: TabProps) {
  const { queue } = props;
  const { path, query } = route.value;
  const { claimable } = queue;
  // Only the lists by state have the names and the progress of BullMQ's jobs. They include all other jobs.
  const first = claimable && (STATES.find((each) => queue[each] > 0) ?? 'waiting');
  const state = STATES.find((each) => each === query.state) ?? first;
  return (
    <section class="panel jobs">
      <div class="panel-head">
        <select
          aria-label="State"
          value={state ?? ''}
          onChange={({ currentTarget }) => go(path, { state: currentTarget.value })}
        >
          {!claimable && <option value="">All states</option>}
          {STATES.map((each) => (
            <option key={each}>{each}</option>
          ))}
        </select>
      </div>
      {claimable && state ? (
        <List {...props} state={state} what={`${state} jobs`} />
      ) : (
        <JobList
          what={`${state ?? 'unfinished'} jobs`}
          load={(from) => admin().listJobs(queue.name, { state, from, limit: PAGE_JOBS })}
          columns={COLUMNS}
        />
      )}
    </section>
  );
}

function stateOf({ state, runningMs, retryAtMs }: ListedJob): string {
  if (runningMs !== null) return `running for ${duration(runningMs)}`;
  return retryAtMs === null ? state : `retrying in ${duration(Math.max(0, retryAtMs - Date.now()))}`;
}

const COLUMNS: readonly Column<ListedJob>[] = [
  ID_COLUMN,
  { title: 'State', width: 1.5, narrowWidth: 2, cell: stateOf },
  { title: 'Attempts', isNumber: true, isExtra: true, width: 0.9, cell: ({ attempts }) => count(attempts) },
  { title: 'Entered', isExtra: true, width: 2.4, cell: ({ timestamp }) => time(timestamp) },
  VALUE_COLUMN,
];
