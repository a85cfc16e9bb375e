import { useState } from 'preact/hooks';
import { ends, rates } from '../cluster/history.ts';
import { knownCluster } from '../cluster/known.ts';
import { useFeeds } from '../feed.ts';
import { topics } from '../feeds.ts';
import { go, route } from '../navigation.ts';
import { mayCreateTopics, onSomeTopic } from '../permissions.ts';
import { linkTo } from '../route.ts';
import { bytes, rate, shortCount } from '../text/format.ts';
import { Icon } from '../ui/icons.tsx';
import { LeaderBar } from '../ui/node-mark.tsx';
import { SearchBox } from '../ui/search-box.tsx';
import { type Column, Table } from '../ui/table.tsx';
import { CleanupPolicy } from './cleanup-policy.tsx';
import { MirrorTag, mirrored } from './mirror-mark.tsx';
import { NewTopic } from './new-topic.tsx';
import { StateTag } from './state-tag.tsx';
import {
  filterTopics,
  isAuxiliary,
  SHOWN,
  type Shown,
  sortKeyOf,
  type TopicRow,
  topicRows,
} from './topic-rows.ts';

const TITLES: Readonly<Record<Shown, string>> = {
  all: 'All',
  problems: 'With problems',
  internal: 'Internal',
};

export function TopicsPage() {
  useFeeds(onSomeTopic, mirrored);
  const [isCreating, setCreating] = useState(false);
  const { q = '', show = 'all' } = route.value.query;
  const shown = SHOWN.find((each) => each === show) ?? 'all';
  const known = topics.value.value;
  const rows = filterTopics(topicRows(known ?? [], ends.value, rates.value, knownCluster()), q, shown);
  const change = (query: { readonly q?: string; readonly show?: string }) =>
    go(['topics'], { q, show, ...query }, { replace: true });
  return (
    <>
      <header class="page-head">
        <h1>Topics</h1>
        <SearchBox label="Search topics" value={q} change={(value) => change({ q: value })} />
        <select
          aria-label="Show"
          value={shown}
          onChange={({ currentTarget }) => change({ show: currentTarget.value })}
        >
          {SHOWN.map((each) => (
            <option key={each} value={each}>
              {TITLES[each]}
            </option>
          ))}
        </select>
        {mayCreateTopics() && (
          <button type="button" class="main end" onClick={() => setCreating(true)}>
            <Icon name="plus" />
            New topic
          </button>
        )}
      </header>
      {known ? (
        <section class="panel">
          <Table
            label="Topics"
            columns={COLUMNS}
            rows={rows}
            keyOf={({ name }) => name}
            linkOf={({ name }) => linkTo(['topics', name])}
            isNested={isAuxiliary}
            order={{ column: 0, isDown: false }}
          >
            <Nothing hasTopics={known.some(({ isInternal }) => !isInternal)} shown={shown} />
          </Table>
        </section>
      ) : (
        <p class="waiting">Loading…</p>
      )}
      {isCreating && <NewTopic close={() => setCreating(false)} />}
    </>
  );
}

function Nothing({ hasTopics, shown }: { readonly hasTopics: boolean; readonly shown: Shown }) {
  if (shown === 'problems') return <p>No topic has a problem.</p>;
  if (hasTopics) return <p>No topics match the search.</p>;
  if (!mayCreateTopics()) return <p>There are no topics that you are authorized to view.</p>;
  return (
    <>
      <p>There are no topics yet.</p>
      <p>Use the New topic button, or produce a record to create its topic automatically.</p>
    </>
  );
}

/** Returns a topic's size in both tiers. A record that is in both counts once. */
const totalBytes = ({ bytes: local, tiers }: TopicRow) =>
  tiers ? tiers.remoteBytes + tiers.uploadLagBytes : local;

const COLUMNS: readonly Column<TopicRow>[] = [
  {
    title: 'Topic',
    width: 3.2,
    by: sortKeyOf,
    cell: ({ name }) => name,
  },
  {
    title: 'State',
    width: 2,
    narrowWidth: 0.7,
    by: ({ state }) => state,
    cell: ({ name, state, queue }) => (
      <>
        {state === 'ok' ? <MirrorTag topic={name} /> : <StateTag state={state} />}
        {queue && <span class="tag owner">{queue === name ? 'queue' : 'of a queue'}</span>}
      </>
    ),
  },
  {
    title: 'Cleanup',
    width: 1.7,
    isExtra: true,
    cell: ({ name }) => (
      <small>
        <CleanupPolicy topic={name} intervalMs={60_000} />
      </small>
    ),
  },
  {
    title: 'Leaders',
    width: 1.2,
    isExtra: true,
    cell: ({ leaders }) => <LeaderBar leaders={leaders} />,
  },
  {
    title: 'Partitions',
    isNumber: true,
    isExtra: true,
    by: ({ leaders }) => leaders.length,
    cell: ({ leaders }) => leaders.length,
  },
  {
    title: 'Replicas',
    isNumber: true,
    isExtra: true,
    by: ({ replicas }) => replicas,
    cell: ({ replicas }) => replicas,
  },
  {
    title: 'Records',
    isNumber: true,
    by: ({ records = -1 }) => records,
    cell: ({ records }) => (records === undefined ? '–' : shortCount(records)),
  },
  {
    title: 'Size',
    width: 1.15,
    isNumber: true,
    isExtra: true,
    by: (row) => totalBytes(row) ?? -1,
    cell: (row) => {
      const size = totalBytes(row);
      return size === undefined ? '–' : bytes(size);
    },
  },
  {
    title: 'Records/s',
    width: 1.2,
    isNumber: true,
    by: ({ recordsPerSecond = -1 }) => recordsPerSecond,
    cell: ({ recordsPerSecond }) => rate(recordsPerSecond),
  },
];
