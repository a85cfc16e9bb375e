import { useState } from 'preact/hooks';
import type { PlannedReassignment } from '../../client/admin/operation-types.ts';
import { singleCopyWarning } from '../../client/admin/rebalance/single-copies.ts';
import { nodes } from '../feeds.ts';
import { may } from '../permissions.ts';
import { admin } from '../session.ts';
import { bytes, counted } from '../text/format.ts';
import { Dialog, Field, Form } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';

/** The broker config that prevents new replicas from being placed on a node during a drain. */
const CORDONED = 'cordoned.log.dirs';

/** A dialog that previews and starts a rebalance or a drain. */
export function PlanDialog({ close }: { readonly close: () => void }) {
  const [leaving, setLeaving] = useState('');
  const [moves, setMoves] = useState<readonly PlannedReassignment[] | undefined>(undefined);
  const preview = async () => {
    setMoves(await (leaving === '' ? admin().planRebalance() : admin().planDrain(Number(leaving))));
  };
  const begin = async () => {
    if (leaving !== '') await admin().alterConfigs({ broker: Number(leaving) }, { [CORDONED]: '*' });
    const wanted = moves ?? [];
    const results = await admin().alterPartitionReassignments(wanted);
    const rejected = results.find(({ error }) => error !== undefined);
    if (rejected?.error) throw rejected.error;
    notify(`Reassigning ${counted(wanted.length, 'partition')}`);
    close();
  };
  const warning = moves && leaving === '' && singleCopyWarning(moves);
  if (moves)
    return (
      <Dialog title="Reassignment plan" close={close}>
        <Form submit={begin} action="Move" isReady={moves.length > 0}>
          <p>
            {moves.length === 0
              ? 'There is nothing to start. Moves that are in progress continue.'
              : `${counted(moves.length, 'partition')} to move, ${bytes(copiedBytes(moves))} to copy. The partitions stay available.`}
          </p>
          {warning && <p class="failure">{warning}</p>}
          {/* biome-ignore lint/a11y/noNoninteractiveTabindex: scrollable content must be keyboard accessible */}
          <ul class="moves" tabIndex={0}>
            {moves.map(({ topic, partition, currentReplicas, replicas }) => (
              <li key={`${topic}-${partition}`}>
                <span>
                  {topic} <small>{partition}</small>
                </span>
                <span>
                  {currentReplicas.join(', ')} → <b>{replicas.join(', ')}</b>
                </span>
              </li>
            ))}
          </ul>
        </Form>
      </Dialog>
    );
  return (
    <Dialog title="Plan a move" close={close}>
      <Form submit={preview} action="Preview">
        <Field label="Operation">
          <select value={leaving} onChange={({ currentTarget }) => setLeaving(currentTarget.value)}>
            <option value="">Rebalance partitions over all nodes</option>
            {may('alterConfigs') &&
              nodes.value.peek()?.brokers.map(({ id }) => (
                <option key={id} value={id}>
                  Drain node {id}
                </option>
              ))}
          </select>
        </Field>
      </Form>
    </Dialog>
  );
}

const copiedBytes = (moves: readonly PlannedReassignment[]): number =>
  moves.reduce((sum, { bytesToCopy }) => sum + bytesToCopy, 0);
