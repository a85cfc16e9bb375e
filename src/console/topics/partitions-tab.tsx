import { ReplicaLogs, topicHealth } from '../../client/admin/health/partition-health.ts';
import type { PartitionHealth } from '../../client/admin/operation-types.ts';
import { logs } from '../feeds.ts';
import { bytes, count, shortCount } from '../text/format.ts';
import { NodeMark } from '../ui/node-mark.tsx';
import { type Column, Table } from '../ui/table.tsx';
import type { TabProps } from './tab-props.ts';

const CLASSES = {
  offline: 'bad',
  'under-min-isr': 'bad',
  'under-replicated': 'warning',
  moving: '',
  ok: 'good',
} as const;

export function PartitionsTab({ topic }: Pick<TabProps, 'topic'>) {
  const health = topicHealth(topic, new ReplicaLogs(logs.value.value?.brokers ?? new Map()));
  return (
    <section class="panel">
      <Table
        label="Partitions"
        columns={COLUMNS}
        rows={health}
        keyOf={({ partition }) => partition}
        order={{ column: 0, isDown: false }}
      />
    </section>
  );
}

const COLUMNS: readonly Column<PartitionHealth>[] = [
  { title: 'Partition', by: ({ partition }) => partition, cell: ({ partition }) => partition },
  {
    title: 'Leader',
    by: ({ leader }) => leader ?? -1,
    cell: ({ leader }) => <NodeMark id={leader ?? undefined} />,
  },
  {
    title: 'Replicas',
    width: 2.4,
    cell: ({ replicas }) => (
      <span class="replicas">
        {replicas.map(({ broker, inSync, lag }) => {
          const behind = lag === null ? 'not responding' : `lags by ${count(lag)} records`;
          return (
            <span key={broker} class={inSync ? '' : 'behind'} title={inSync ? 'in sync' : behind}>
              <NodeMark id={broker} />
              {!inSync && <small class="warning"> {lag === null ? 'offline' : `−${shortCount(lag)}`}</small>}
            </span>
          );
        })}
      </span>
    ),
  },
  {
    title: 'State',
    width: 1.8,
    narrowWidth: 0.7,
    by: ({ state }) => state,
    cell: ({ state }) => <span class={`tag state ${CLASSES[state]}`}>{state}</span>,
  },
  {
    title: 'Start offset',
    isNumber: true,
    isExtra: true,
    by: ({ startOffset }) => startOffset ?? -1,
    cell: ({ startOffset }) => (startOffset === null ? '–' : count(startOffset)),
  },
  {
    title: 'End offset',
    isNumber: true,
    isExtra: true,
    by: ({ endOffset }) => endOffset ?? -1,
    cell: ({ endOffset }) => (endOffset === null ? '–' : count(endOffset)),
  },
  {
    title: 'Size',
    isNumber: true,
    isExtra: true,
    by: ({ sizeBytes }) => sizeBytes ?? -1,
    cell: ({ sizeBytes }) => (sizeBytes === null ? '–' : bytes(sizeBytes)),
  },
];
