import { useMemo, useState } from 'preact/hooks';
import type { GroupDescription } from '../../client/index.ts';
import type { PartitionLag } from '../../core/client/admin/operation-types.ts';
import { Feed, pollIntervalFor, useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { allows } from '../permissions.ts';
import { linkTo } from '../route.ts';
import { admin } from '../session.ts';
import { count, counted } from '../text/format.ts';
import { Dialog, Form, TypedName } from '../ui/dialog.tsx';
import { Failure } from '../ui/failure.tsx';
import { Icon } from '../ui/icons.tsx';
import { LongName } from '../ui/long-name.tsx';
import { notify } from '../ui/notice.tsx';
import { type Column, Table } from '../ui/table.tsx';
import { groups, remember } from './group-feed.ts';
import { LagTrend, stateClass } from './groups-page.tsx';
import { ResetOffsets } from './reset-offsets.tsx';
import { StreamsPanels } from './streams-panels.tsx';

type Member = GroupDescription['members'][number];

export function GroupPage() {
  const [, groupId = ''] = route.value.path;
  const feed = useMemo(() => groupFeed(groupId), [groupId]);
  useFeeds(feed);
  const [dialog, show] = useState<'reset' | 'delete' | undefined>(undefined);
  const [only, setOnly] = useState<PartitionLag>();
  const known = feed.value.value;
  const reset = (partition?: PartitionLag) => {
    setOnly(partition);
    show('reset');
  };
  const close = () => {
    show(undefined);
    void feed.refresh();
  };
  return (
    <>
      <header class="page-head">
        <a class="up" href={linkTo(['groups'])} aria-label="All groups">
          <Icon name="back" />
        </a>
        <h1>{groupId}</h1>
        {known?.group.isShareGroup && <span class="tag">share group</span>}
        {known?.streams && <span class="tag">streams application</span>}
        {known && (
          <span class={`tag ${stateClass(known.group.state)}`}>{known.group.state.toLowerCase()}</span>
        )}
        {known && (
          <span class="facts">
            {counted(known.group.members.length, 'member')} · {counted(known.lag, 'record')} behind ·{' '}
            <LagTrend samples={known.samples} />
          </span>
        )}
        <span class="actions end">
          {allows(known?.group, 'read') && (
            <button type="button" onClick={() => reset()}>
              Reset offsets
            </button>
          )}
          {allows(known?.group, 'delete') && (
            <button type="button" class="danger" onClick={() => show('delete')}>
              Delete
            </button>
          )}
        </span>
      </header>
      {feed.error.value && <Failure error={feed.error.value} />}
      {!known && !feed.error.value && <p class="waiting">Loading…</p>}
      {known && (
        <>
          {known.streams && <StreamsPanels group={known.streams} />}
          <section class="panel">
            <Table
              label="Partitions"
              columns={[
                ...progressColumns(known.group),
                ...(allows(known.group, 'read') && known.group.members.length === 0
                  ? [resetColumn(reset)]
                  : []),
              ]}
              order={{ column: 4, isDown: true }}
              rows={known.partitions}
              keyOf={({ topic, partition }) => `${topic}-${partition}`}
              linkOf={({ topic, partition, committedOffset }) =>
                linkTo(['topics', topic, 'records'], { from: 'offset', n: committedOffset ?? 0, partition })
              }
            >
              <p>This group has no committed offsets and no assigned partitions.</p>
            </Table>
          </section>
          {!known.streams && known.group.members.length > 0 && (
            <section class="panel">
              <Table
                label="Members"
                columns={MEMBERS}
                rows={known.group.members}
                keyOf={({ memberId }) => memberId}
              />
            </section>
          )}
          {dialog === 'reset' && (
            <ResetOffsets group={known.group} partitions={known.partitions} only={only} close={close} />
          )}
          {dialog === 'delete' && <DeleteGroup group={known.group} close={close} />}
        </>
      )}
    </>
  );
}

function groupFeed(groupId: string) {
  let type: string | undefined;
  return new Feed(
    async () => {
      type ??= (await admin().listGroups()).find((each) => each.groupId === groupId)?.type;
      const options = { includeAuthorizedOperations: true };
      const streams = type === 'streams' ? await admin().describeStreamsGroup(groupId, options) : undefined;
      const group = streams ?? (await admin().describeGroupLag(groupId, options));
      const { partitions, totalLag: lag } = group;
      return { group, streams, partitions, lag, samples: remember(groupId, lag) };
    },
    (known) => pollIntervalFor(20 * (known?.partitions.length ?? 0)),
  );
}

const offset = (value: number | null) => (value === null ? '–' : count(value));

function progressColumns({ members, isShareGroup }: GroupDescription): readonly Column<PartitionLag>[] {
  const byId = new Map(members.map((member) => [member.memberId, member]));
  const memberOf = ({ memberId }: PartitionLag) => byId.get(memberId ?? '');
  return [
    { title: 'Topic', width: 2.4, narrowWidth: 1.7, by: ({ topic }) => topic, cell: ({ topic }) => topic },
    {
      title: 'Partition',
      narrowWidth: 1.1,
      isNumber: true,
      by: ({ partition }) => partition,
      cell: ({ partition }) => partition,
    },
    {
      title: isShareGroup ? 'Start' : 'Committed',
      isNumber: true,
      isExtra: true,
      cell: ({ committedOffset }) => offset(committedOffset),
    },
    { title: 'End', isNumber: true, isExtra: true, cell: ({ endOffset }) => offset(endOffset) },
    { title: 'Lag', isNumber: true, by: ({ lag }) => lag ?? -1, cell: ({ lag }) => offset(lag) },
    {
      title: 'Consumer',
      width: 2,
      isExtra: members.length === 0,
      by: ({ memberId }) => memberId ?? '',
      cell(row) {
        const member = memberOf(row);
        return member ? <MemberName {...member} /> : <small>{isShareGroup ? 'shared' : 'unassigned'}</small>;
      },
    },
  ];
}

const resetColumn = (reset: (partition: PartitionLag) => void): Column<PartitionLag> => ({
  title: 'Reset',
  width: 0.8,
  isNumber: true,
  cell: (row) => (
    <button
      type="button"
      class="quiet small"
      aria-label={`Reset partition ${row.partition} of ${row.topic}`}
      onClick={() => reset(row)}
    >
      <Icon name="reset" />
    </button>
  ),
});

/** The instances of an application usually share a client id, but a member id ends in random characters. */
function MemberName({ clientHost, instanceId, memberId }: Member) {
  return (
    <span class="long-name">
      <span>{`${clientHost.replace(/^\//, '')} `}</span>
      <span>
        <bdi dir="ltr">
          <code>{instanceId ?? memberId.slice(-8)}</code>
        </bdi>
      </span>
    </span>
  );
}

const MEMBERS: readonly Column<Member>[] = [
  {
    title: 'Member',
    width: 2,
    by: ({ clientHost, memberId }) => `${clientHost} ${memberId}`,
    cell: (member) => <MemberName {...member} />,
  },
  {
    title: 'Client id',
    width: 1.5,
    by: ({ clientId }) => clientId,
    cell: ({ clientId }) => <LongName name={clientId} />,
  },
  { title: 'Instance id', isExtra: true, cell: ({ instanceId }) => <LongName name={instanceId ?? '–'} /> },
  {
    title: 'Member id',
    width: 3,
    isExtra: true,
    cell: ({ memberId }) => (
      <small>
        <LongName name={memberId} />
      </small>
    ),
  },
  {
    title: 'Partitions',
    isNumber: true,
    by: ({ assignment }) => assignment.length,
    cell: ({ assignment, targetAssignment }) =>
      assignment.length === targetAssignment.length
        ? assignment.length
        : `${assignment.length} → ${targetAssignment.length}`,
  },
];

interface DeleteGroupProps {
  readonly group: GroupDescription;
  readonly close: () => void;
}

function DeleteGroup({ group: { groupId }, close }: DeleteGroupProps) {
  const [typed, setTyped] = useState('');
  const remove = async () => {
    await admin().deleteGroups([groupId]);
    await groups.refresh();
    notify(`Deleted ${groupId}`);
    go(['groups'], {}, { replace: true });
  };
  return (
    <Dialog title={`Delete ${groupId}`} close={close}>
      <Form submit={remove} action="Delete permanently" isDanger isReady={typed === groupId}>
        <p>
          This also deletes the committed offsets. Consumers that join later use their offset reset policy.
        </p>
        <TypedName name={groupId} value={typed} change={setTyped} />
      </Form>
    </Dialog>
  );
}
