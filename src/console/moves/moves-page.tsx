import { useState } from 'preact/hooks';
import { Feed, useFeeds } from '../feed.ts';
import { logs } from '../feeds.ts';
import { may } from '../permissions.ts';
import { linkTo } from '../route.ts';
import { admin } from '../session.ts';
import { counted } from '../text/format.ts';
import { Failure } from '../ui/failure.tsx';
import { NodeMark } from '../ui/node-mark.tsx';
import { notify } from '../ui/notice.tsx';
import { type Column, Table } from '../ui/table.tsx';
import { type MoveRow, moveRows } from './move-rows.ts';
import { PlanDialog } from './plan-dialog.tsx';

const moves = new Feed(() => admin().listPartitionReassignments(), 1_000);

export function MovesPage() {
  useFeeds(moves);
  const [isPlanning, setPlanning] = useState(false);
  const ongoing = moves.value.value;
  const close = () => {
    setPlanning(false);
    void moves.refresh();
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
            {ongoing && ongoing.length > 0 && (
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
      {ongoing && (
        <section class="panel">
          <Table
            label="Reassignments in progress"
            columns={COLUMNS}
            rows={moveRows(ongoing, logs.value.value?.brokers)}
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
  { title: 'To', cell: ({ addingReplicas }) => marks(addingReplicas) },
  { title: 'From', cell: ({ removingReplicas }) => marks(removingReplicas) },
  {
    title: 'Copied',
    width: 1.6,
    cell: ({ share }) => (
      <span class="disk">
        <progress value={share} aria-label="Copied" /> {Math.floor(100 * share)} %
      </span>
    ),
  },
];
