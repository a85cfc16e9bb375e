import { signal } from '@preact/signals';
import { useEffect, useState } from 'preact/hooks';
import { ReplicaLogs } from '../../core/client/admin/health/partition-health.ts';
import { knownCluster } from '../cluster/known.ts';
import { nodeRows } from '../cluster/node-rows.ts';
import { Feed, useFeeds } from '../feed.ts';
import { logs, quorum } from '../feeds.ts';
import { may } from '../permissions.ts';
import { linkTo } from '../route.ts';
import { admin } from '../session.ts';
import { bytes, count, counted } from '../text/format.ts';
import { Failure } from '../ui/failure.tsx';
import { NodeMark } from '../ui/node-mark.tsx';
import { notify } from '../ui/notice.tsx';
import { type Column, Table } from '../ui/table.tsx';
import { type MoveRow, moveRows, type Sample, totalOf, withMeasured, withSample } from './move-rows.ts';
import { operation, remainingText } from './operation.ts';
import { CopyFigures, OperationPanel } from './operation-panel.tsx';
import { PlanDialog } from './plan-dialog.tsx';

const moves = new Feed(() => admin().listPartitionReassignments(), 1_000);
const samples = signal<readonly Sample[]>([]);

function sampleSizes(): () => void {
  return logs.value.subscribe((polled) => {
    if (!polled) return;
    const sample = {
      atMs: polled.atMs,
      logs: new ReplicaLogs(polled.brokers),
      moves: moves.value.peek() ?? [],
    };
    samples.value = withSample(samples.peek(), sample);
  });
}

export function MovesPage() {
  useFeeds(moves, operation, quorum);
  useEffect(sampleSizes, []);
  const [isPlanning, setPlanning] = useState(false);
  const ongoing = moves.value.value;
  const last = operation.value.value;
  const isOperating = last?.endedMs === null;
  const known = knownCluster();
  const estimated = moveRows(ongoing ?? [], samples.value, known?.topics ?? [], known ? nodeRows(known) : []);
  const rows = withMeasured(estimated, last?.moves ?? []);
  const close = () => {
    setPlanning(false);
    void moves.refresh();
    void operation.refresh();
  };
  const cancel = async () => {
    const all = (ongoing ?? []).map(({ topic, partition }) => ({ topic, partition, replicas: null }));
    await admin().alterPartitionReassignments(all);
    await moves.refresh();
    notify(`Cancelled the reassignment of ${counted(all.length, 'partition')}`);
  };
  return (
    <>
      <header class="page-head">
        <h1>Reassignments</h1>
        {may('alter') && (
          <span class="actions end">
            {rows.length > 0 && !isOperating && (
              <button
                type="button"
                class="danger"
                onClick={() => void cancel().catch((error: Error) => notify(error.message))}
              >
                Cancel all
              </button>
            )}
            <button type="button" class="main" onClick={() => setPlanning(true)}>
              Plan a move
            </button>
          </span>
        )}
      </header>
      {moves.error.value && <Failure error={moves.error.value} />}
      {last && (isOperating || rows.length === 0) && <OperationPanel key={last.id} shown={last} />}
      {!isOperating && rows.length > 0 && (
        <section class="panel operation" aria-label="Progress">
          <CopyFigures
            {...totalOf(rows, samples.value)}
            isCopying
            hasBar={!rows.some(({ obstacle }) => obstacle)}
          >
            {count(rows.length)} <small>moving</small>
          </CopyFigures>
        </section>
      )}
      {ongoing && (rows.length > 0 || !isOperating) && (
        <section class="panel">
          <Table
            label="Reassignments in progress"
            columns={COLUMNS}
            rows={rows}
            keyOf={({ topic, partition }) => `${topic}-${partition}`}
            linkOf={({ topic }) => linkTo(['topics', topic, 'partitions'])}
          >
            <p>No reassignments are in progress.</p>
            <p>Plan a move after adding a node or before removing one.</p>
          </Table>
        </section>
      )}
      {isPlanning && <PlanDialog close={close} />}
    </>
  );
}

const marks = (ids: readonly number[]) => (
  <span class="replicas">
    {ids.map((id) => (
      <NodeMark key={id} id={id} />
    ))}
  </span>
);

const COLUMNS: readonly Column<MoveRow>[] = [
  { title: 'Partition', width: 2, cell: ({ topic, partition }) => `${topic}-${partition}` },
  { title: 'From', cell: ({ removingReplicas }) => marks(removingReplicas), isExtra: true },
  { title: 'To', cell: ({ addingReplicas }) => marks(addingReplicas) },
  { title: 'Copied', width: 3, cell: (row) => <Copied {...row} /> },
  {
    title: 'Rate',
    isNumber: true,
    isExtra: true,
    by: ({ bytesPerSecond }) => bytesPerSecond ?? 0,
    cell: ({ bytesPerSecond }) => (bytesPerSecond ? `${bytes(bytesPerSecond)}/s` : '–'),
  },
  {
    title: 'Remaining',
    isNumber: true,
    isExtra: true,
    width: 1.2,
    cell: ({ remainingMs }) => (remainingMs === undefined ? '–' : remainingText(remainingMs)),
  },
];

/** A move that cannot finish shows its obstacle, because a full bar would claim that it is done. */
function Copied({ obstacle, progress }: MoveRow) {
  if (obstacle) return <span class="warning">{obstacle}</span>;
  if (!progress) return '–';
  const { copiedBytes, totalBytes } = progress;
  return (
    <span class="disk">
      <progress value={copiedBytes} max={totalBytes || 1} aria-label="Copied" />
      {bytes(copiedBytes)} of {bytes(totalBytes)}
    </span>
  );
}
