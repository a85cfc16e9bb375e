import type { QueueDescription } from '../../client/index.ts';
import { displayQueueName } from '../../queues/client/bullmq/bullmq-names.ts';
import { Feed, pollIntervalFor, useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { may } from '../permissions.ts';
import { linkTo } from '../route.ts';
import { admin } from '../session.ts';
import { counted } from '../text/format.ts';
import { Failure } from '../ui/failure.tsx';
import { SearchBox } from '../ui/search-box.tsx';
import { type Column, Table } from '../ui/table.tsx';
import { type Figure, figureOf, figureText } from './figures.ts';
import { queuePath } from './names.ts';

/** The cost of describing a queue, in the unit of `pollIntervalFor`. The queues share their requests. */
const QUEUE_COST = 50;

const queues = new Feed(
  () => admin().describeQueues(),
  (known = []) => 2 * pollIntervalFor(QUEUE_COST * known.length),
);

export function QueuesPage() {
  useFeeds(queues);
  const { q = '' } = route.value.query;
  const known = queues.value.value;
  const rows = (known ?? []).filter(
    ({ name }) => name === q || displayQueueName(name).toLowerCase().includes(q.toLowerCase()),
  );
  return (
    <>
      <header class="page-head">
        <h1>Queues</h1>
        <SearchBox
          label="Search queues"
          value={q}
          change={(value) => go(['queues'], { q: value }, { replace: true })}
        />
      </header>
      {queues.error.value && <Failure error={queues.error.value} />}
      {!known && !queues.error.value && <p class="waiting">Loading…</p>}
      <Problems queues={rows} />
      {known && (
        <section class="panel">
          <Table
            label="Queues"
            columns={COLUMNS}
            rows={rows}
            keyOf={({ name }) => name}
            linkOf={({ name }) => linkTo(queuePath(name))}
            order={{ column: 0, isDown: false }}
          >
            {known.length > 0 ? (
              <p>No queues match the search.</p>
            ) : !may('describe') ? (
              <p>There are no queues that you are authorized to view.</p>
            ) : (
              <>
                <p>There are no queues yet.</p>
                <p>A queue appears when its first job is added or its first worker starts.</p>
              </>
            )}
          </Table>
        </section>
      )}
    </>
  );
}

const PROBLEMS_SHOWN_MAX = 50;

/** Shows all problems in one banner, because an unavailable node causes one in nearly every queue. */
export function Problems({ queues: all }: { readonly queues: readonly QueueDescription[] }) {
  const [first, ...others] = all.flatMap(({ name, problems }) =>
    problems.map((problem) => `${displayQueueName(name)}: ${problem}`),
  );
  if (first === undefined) return null;
  return (
    <ul class="problems queue-problems" aria-label="Problems">
      <li class="warning">
        <span>{first}</span>
        {others.length > 0 && (
          <details>
            <summary>{counted(others.length, 'more problem')}</summary>
            {others.slice(0, PROBLEMS_SHOWN_MAX).map((line) => (
              <span key={line}>{line}</span>
            ))}
          </details>
        )}
      </li>
    </ul>
  );
}

const figure = (
  title: string,
  field: Figure,
  more: Partial<Column<QueueDescription>> = {},
): Column<QueueDescription> => ({
  title,
  isNumber: true,
  isExtra: true,
  by: (queue) => figureOf(queue, field) ?? -1,
  cell: (queue) => (
    <span class={field === 'dead' && queue.dead > 0 ? 'bad' : ''}>{figureText(queue, field)}</span>
  ),
  ...more,
});

const COLUMNS: readonly Column<QueueDescription>[] = [
  {
    title: 'Queue',
    width: 2.8,
    narrowWidth: 2,
    by: ({ name }) => displayQueueName(name),
    cell: ({ name, paused }) => displayQueueName(name) + (paused ? ' (paused)' : ''),
  },
  figure('Waiting', 'waiting', { isExtra: false }),
  figure('Running', 'running'),
  figure('Retrying', 'retrying'),
  figure('Delayed', 'delayed'),
  figure('Dead', 'dead', { isExtra: false, width: 0.8 }),
  figure('Completed/min', 'completedPerMinute', { isExtra: false, width: 1.5, narrowWidth: 1.8 }),
  figure('Failed/min', 'failedPerMinute', { width: 1.15 }),
  figure('Workers', 'workers'),
  figure('Oldest job', 'oldestAgeMs', { width: 1.2, isExtra: false, narrowWidth: 1.3 }),
];
