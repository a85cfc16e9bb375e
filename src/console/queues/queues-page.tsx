import type { QueueDescription } from '../../client/index.ts';
import { Feed, pollIntervalFor, useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { may } from '../permissions.ts';
import { linkTo } from '../route.ts';
import { admin } from '../session.ts';
import { duration, shortCount } from '../text/format.ts';
import { Failure } from '../ui/failure.tsx';
import { SearchBox } from '../ui/search-box.tsx';
import { type Column, Table } from '../ui/table.tsx';

/** The cost of describing a queue, in the unit of `pollIntervalFor`. It requires about a dozen requests. */
const QUEUE_COST = 1_000;

const queues = new Feed(
  () => admin().describeQueues(),
  (known = []) => 2 * pollIntervalFor(QUEUE_COST * known.length),
);

export function QueuesPage() {
  useFeeds(queues);
  const { q = '' } = route.value.query;
  const known = queues.value.value;
  const rows = (known ?? []).filter(({ name }) => name.toLowerCase().includes(q.toLowerCase()));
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
            linkOf={({ name }) => linkTo(['queues', name])}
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

const PROBLEMS_SHOWN_MAX = 5;

export function Problems({ queues: all }: { readonly queues: readonly QueueDescription[] }) {
  const lines = all.flatMap(({ name, problems }) => problems.map((problem) => `${name}: ${problem}`));
  if (lines.length === 0) return null;
  const hidden = lines.splice(PROBLEMS_SHOWN_MAX).length;
  if (hidden > 0) lines.push(`And ${hidden} more.`);
  return (
    <ul class="problems" aria-label="Problems">
      {lines.map((line) => (
        <li key={line} class="warning">
          <span>{line}</span>
        </li>
      ))}
    </ul>
  );
}

export const ageOf = ({ oldestAgeMs }: QueueDescription): string =>
  oldestAgeMs === null ? '–' : duration(oldestAgeMs);

const counting = (
  title: string,
  field: 'waiting' | 'running' | 'retrying' | 'delayed' | 'dead' | 'workers',
): Column<QueueDescription> => ({
  title,
  isNumber: true,
  isExtra: field !== 'waiting' && field !== 'dead',
  by: (queue) => queue[field],
  cell: (queue) => (
    <span class={field === 'dead' && queue.dead > 0 ? 'bad' : ''}>{shortCount(queue[field])}</span>
  ),
});

const COLUMNS: readonly Column<QueueDescription>[] = [
  {
    title: 'Queue',
    width: 2.8,
    narrowWidth: 2,
    by: ({ name }) => name,
    cell: ({ name, paused }) => (paused ? `${name} (paused)` : name),
  },
  counting('Waiting', 'waiting'),
  counting('Running', 'running'),
  counting('Retrying', 'retrying'),
  counting('Delayed', 'delayed'),
  counting('Dead', 'dead'),
  counting('Workers', 'workers'),
  {
    title: 'Oldest job',
    isNumber: true,
    width: 1.2,
    by: ({ oldestAgeMs }) => oldestAgeMs ?? -1,
    cell: ageOf,
  },
];
