import { useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { may } from '../permissions.ts';
import { linkTo } from '../route.ts';
import { count, duration, shortCount } from '../text/format.ts';
import { Failure } from '../ui/failure.tsx';
import { LongName } from '../ui/long-name.tsx';
import { SearchBox } from '../ui/search-box.tsx';
import { type Column, Table } from '../ui/table.tsx';
import { type GroupRow, groups } from './group-feed.ts';
import { type LagSample, trendOf } from './lag.ts';

export function GroupsPage() {
  useFeeds(groups);
  const { q = '' } = route.value.query;
  const words = q.toLowerCase();
  const known = groups.value.value;
  const rows = (known ?? []).filter(({ groupId, topics }) =>
    [groupId, ...topics].some((name) => name.toLowerCase().includes(words)),
  );
  return (
    <>
      <header class="page-head">
        <h1>Groups</h1>
        <SearchBox
          label="Search groups and their topics"
          value={q}
          change={(value) => go(['groups'], { q: value }, { replace: true })}
        />
      </header>
      {groups.error.value && <Failure error={groups.error.value} />}
      {known ? (
        <section class="panel">
          <Table
            label="Groups"
            columns={COLUMNS}
            rows={rows}
            keyOf={({ groupId }) => groupId}
            linkOf={({ groupId }) => linkTo(['groups', groupId])}
            order={{ column: 3, isDown: true }}
          >
            {known.length > 0 ? (
              <p>No groups match the search.</p>
            ) : !may('describe') ? (
              <p>There are no groups that you are authorized to view.</p>
            ) : (
              <>
                <p>There are no consumer groups yet.</p>
                <p>A group appears when its first consumer joins or commits an offset.</p>
              </>
            )}
          </Table>
        </section>
      ) : (
        <p class="waiting">Loading…</p>
      )}
    </>
  );
}

export const stateClass = (state: string): string =>
  ({ Stable: 'good', Dead: 'bad', Empty: '' })[state] ?? 'warning';

const COLUMNS: readonly Column<GroupRow>[] = [
  { title: 'Group', width: 2.8, by: ({ groupId }) => groupId, cell: ({ groupId }) => groupId },
  {
    title: 'State',
    width: 1.3,
    isExtra: true,
    by: ({ state }) => state,
    cell: ({ state }) => <span class={`tag ${stateClass(state)}`}>{state.toLowerCase()}</span>,
  },
  {
    title: 'Topics',
    width: 2.4,
    isExtra: true,
    cell: ({ topics }) => <LongName name={topics.join(', ') || '–'} />,
  },
  { title: 'Lag', isNumber: true, by: ({ lag }) => lag, cell: ({ lag }) => shortCount(lag) },
  {
    title: 'Lag history',
    width: 1.4,
    isExtra: true,
    cell: ({ samples }) => (
      <Spark label="Lag since the page was opened" values={samples.map(({ lag }) => lag)} />
    ),
  },
  { title: 'Trend', width: 1.9, cell: ({ samples }) => <LagTrend samples={samples} /> },
];

/** Shows the lag trend, with the estimated time to catch up at the current rate. */
export function LagTrend({ samples }: { readonly samples: readonly LagSample[] }) {
  if (samples.at(-1)?.lag === 0) return <span class="good">caught up</span>;
  const trend = trendOf(samples);
  if (!trend) return <small>…</small>;
  if (trend.leftMs !== undefined) return <>caught up in {duration(trend.leftMs)}</>;
  if (trend.perSecond < 0.5) return <span class="warning">not catching up</span>;
  return <span class="bad">growing by {count(trend.perSecond)}/s</span>;
}

interface SparkProps {
  readonly label: string;
  readonly values: readonly number[];
}

const SPARK_WIDTH = 100;
const SPARK_HEIGHT = 22;

/** A sparkline chart. */
function Spark({ label, values }: SparkProps) {
  const top = Math.max(1, ...values);
  const step = SPARK_WIDTH / Math.max(1, values.length - 1);
  const points = values.map(
    (value, at) =>
      `${(at * step).toFixed(1)},${(SPARK_HEIGHT - 1 - (value / top) * (SPARK_HEIGHT - 2)).toFixed(1)}`,
  );
  return (
    <svg
      class="spark"
      viewBox={`0 0 ${SPARK_WIDTH} ${SPARK_HEIGHT}`}
      preserveAspectRatio="none"
      role="img"
      aria-label={label}
    >
      <polyline points={points.join(' ')} />
    </svg>
  );
}
