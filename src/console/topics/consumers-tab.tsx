import { useMemo } from 'preact/hooks';
import type { GroupListing, KafkaError, TopicPartition } from '../../client/index.ts';
import { totalLag } from '../../core/client/admin/group-lag.ts';
import { Feed, pollIntervalFor, useFeeds } from '../feed.ts';
import { mapGroups } from '../groups/group-feed.ts';
import { stateClass } from '../groups/groups-page.tsx';
import { linkTo } from '../route.ts';
import { admin } from '../session.ts';
import { count } from '../text/format.ts';
import { Failure } from '../ui/failure.tsx';
import { type Column, Table } from '../ui/table.tsx';
import type { TabProps } from './tab-props.ts';

interface Consumer extends GroupListing {
  /** The number of members that are assigned partitions of the topic. */
  readonly members: number;
  /** The lag in this topic alone, or undefined if it is not known for any partition. */
  readonly lag: number | undefined;
}

/** Lists the groups that have committed offsets for a topic, or are assigned some of its partitions. */
export function ConsumersTab({ topic: { name } }: TabProps) {
  const feed = useMemo(() => consumersFeed(name), [name]);
  useFeeds(feed);
  const known = feed.value.value;
  return (
    <section class="panel">
      {feed.error.value && <Failure error={feed.error.value} />}
      {!known && !feed.error.value && <p class="waiting">Loading…</p>}
      {known && (
        <Table
          label="Consumers"
          columns={COLUMNS}
          rows={known.rows}
          keyOf={({ groupId }) => groupId}
          linkOf={({ groupId }) => linkTo(['groups', groupId])}
          order={{ column: 4, isDown: true }}
        >
          <p>No group consumes this topic.</p>
          <p>Consumers without a group, and groups that you may not describe, are not listed.</p>
        </Table>
      )}
    </section>
  );
}

const consumersFeed = (topic: string) =>
  new Feed(
    async () => {
      const isOwn = (each: TopicPartition) => each.topic === topic;
      const rows: Consumer[] = [];
      let requests = 0;
      await mapGroups(async (group) => {
        try {
          requests += 2;
          if (!(await partitionsOf(group)).some(isOwn)) return;
          const { members, partitions } = await admin().describeGroupLag(group.groupId);
          requests += 2 + partitions.length;
          const measured = partitions.filter((each) => isOwn(each) && each.lag !== null);
          rows.push({
            ...group,
            members: members.filter(({ assignment }) => assignment.some(isOwn)).length,
            lag: measured.length === 0 ? undefined : totalLag(measured),
          });
        } catch (error) {
          // A listed group may have been deleted since, and listing it does not imply access to it.
          const { code } = error as KafkaError;
          if (code !== 'GROUP_ID_NOT_FOUND' && code !== 'GROUP_AUTHORIZATION_FAILED') throw error;
        }
      });
      return { rows: rows.sort((a, b) => a.groupId.localeCompare(b.groupId)), requests };
    },
    (known) => 2 * pollIntervalFor(20 * (known?.requests ?? 0)),
  );

/** Returns the partitions that a group consumes, which is much cheaper than computing its lag. */
async function partitionsOf({ groupId, type, state }: GroupListing): Promise<TopicPartition[]> {
  const offsets = await (type === 'share'
    ? admin().fetchShareOffsets(groupId)
    : admin().fetchOffsets(groupId));
  const [group] = state === 'Empty' ? [] : await admin().describeGroups([groupId]);
  return [...offsets, ...(group?.members.flatMap(({ assignment }) => assignment) ?? [])];
}

const COLUMNS: readonly Column<Consumer>[] = [
  { title: 'Group', width: 3, by: ({ groupId }) => groupId, cell: ({ groupId }) => groupId },
  { title: 'Type', isExtra: true, by: ({ type }) => type, cell: ({ type }) => type },
  {
    title: 'State',
    isExtra: true,
    by: ({ state }) => state,
    cell: ({ state }) => <span class={`tag ${stateClass(state)}`}>{state.toLowerCase()}</span>,
  },
  { title: 'Members', isNumber: true, by: ({ members }) => members, cell: ({ members }) => members },
  {
    title: 'Lag',
    isNumber: true,
    by: ({ lag = -1 }) => lag,
    cell: ({ lag }) => (lag === undefined ? '–' : count(lag)),
  },
];
