import { ReplicaLogs, topicHealth } from '../../core/client/admin/health/partition-health.ts';
import type { PartitionHealth } from '../../core/client/admin/operation-types.ts';
import { logs, minIsrs, moving } from '../feeds.ts';
import { bytes, count, shortCount } from '../text/format.ts';
import { NodeMark } from '../ui/node-mark.tsx';
import { type Column, Table } from '../ui/table.tsx';
import { StateTag } from './state-tag.tsx';
import type { TabProps } from './tab-props.ts';

export function PartitionsTab({ topic }: Pick<TabProps, 'topic'>) {
  const replicaLogs = new ReplicaLogs(logs.value.value?.brokers ?? new Map());
  const health = topicHealth(topic, replicaLogs, minIsrs.value.value?.get(topic.name), moving.value);
  return (
    <section class="panel">
      <Table
        label="Partitions"
        columns={health.some(({ tiers }) => tiers) ? TIERED_COLUMNS : LOCAL_COLUMNS}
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
    width: 2.1,
    cell: ({ topic, partition, replicas }) => (
      <span class="replicas">
        {replicas.map(({ broker, inSync, lag }) => {
          if (!inSync && moving.value.get(`${topic}-${partition}`)?.addingReplicas.includes(broker))
            return (
              <span key={broker} class="behind" title="A move is copying this replica">
                <NodeMark id={broker} />
                <small> new</small>
              </span>
            );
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
    width: 1.6,
    narrowWidth: 0.7,
    by: ({ state }) => state,
    cell: ({ state }) => <StateTag state={state} />,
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
];

const LOCAL_COLUMNS = [...COLUMNS, sizeColumn('Size', ({ sizeBytes }) => sizeBytes)];
const TIERED_COLUMNS = [
  ...COLUMNS,
  sizeColumn('Local size', ({ sizeBytes }) => sizeBytes),
  sizeColumn('Remote size', ({ tiers }) => tiers?.remoteBytes ?? null),
  sizeColumn('Upload lag', ({ tiers }) => tiers?.uploadLagBytes ?? null),
];

function sizeColumn(title: string, sizeOf: (row: PartitionHealth) => number | null): Column<PartitionHealth> {
  const cell = (row: PartitionHealth) => {
    const size = sizeOf(row);
    return size === null ? '–' : bytes(size);
  };
  return { title, width: 1.1, isNumber: true, isExtra: true, by: (row) => sizeOf(row) ?? -1, cell };
}
