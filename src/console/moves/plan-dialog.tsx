import { useState } from 'preact/hooks';
import type {
  ClusterOperationGoal,
  ClusterOperationMove,
  ClusterOperationPlan,
  NewReassignment,
} from '../../client/index.ts';
import { singleCopyWarning } from '../../core/client/admin/rebalance/single-copies.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import { DISK_PERCENT_MAX } from '../../core/protocol/scaling/operation.ts';
import { nodes, quorum } from '../feeds.ts';
import { may } from '../permissions.ts';
import { admin } from '../session.ts';
import { bytes, counted } from '../text/format.ts';
import { Dialog, Field, Form } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';
import { LimitFields, type Limits, limitsOf } from './limit-fields.tsx';
import { remainingText, titleOf } from './operation.ts';
import { mayOperate, Notes } from './operation-panel.tsx';

type Kind = ClusterOperationGoal['kind'];

/** The broker config that prevents new replicas from being placed on a node during a drain. */
const CORDONED = 'cordoned.log.dirs';
const DEFAULT_LIMITS: Limits = { throttle: '', diskPercent: `${DISK_PERCENT_MAX}` };

const KINDS: Readonly<Record<Kind, { readonly label: string; readonly hint: string }>> = {
  rebalance: { label: 'Rebalance', hint: 'Spreads the existing replicas evenly over all nodes.' },
  scale: { label: 'Scale', hint: 'Raises the replicas and voters to what the nodes allow, and rebalances.' },
  drain: { label: 'Drain nodes', hint: 'Moves all replicas away. The nodes stay in the cluster.' },
  remove: {
    label: 'Remove nodes',
    hint: 'Moves replicas and votes away, and unregisters the nodes once you stop them.',
  },
};

/** True if the controller can run an operation for this user. Otherwise the console can only start the moves of one plan. */
const usesController = (): boolean =>
  mayOperate() && (quorum.value.value?.catalogueLevel ?? 0) >= FEATURE_LEVEL.operations;

/** A dialog that previews and starts an operation. */
export function PlanDialog({ close }: { readonly close: () => void }) {
  const [kind, setKind] = useState<Kind>('rebalance');
  const [leaving, setLeaving] = useState<readonly number[]>([]);
  const [factor, setFactor] = useState('');
  const [limits, setLimits] = useState(DEFAULT_LIMITS);
  const [plan, setPlan] = useState<ClusterOperationPlan | undefined>(undefined);
  const hasNodes = kind === 'drain' || kind === 'remove';
  const hasFactor = kind === 'scale' || kind === 'remove';
  const goal: ClusterOperationGoal = {
    kind,
    nodes: hasNodes ? leaving.toSorted((a, b) => a - b) : [],
    replicationFactor: hasFactor && factor !== '' ? Number(factor) : null,
    ...(usesController() && limitsOf(limits)),
  };
  if (plan) return <Preview goal={goal} plan={plan} close={close} />;
  const isOffered = (each: string) =>
    usesController() || each === 'rebalance' || (each === 'drain' && may('alterConfigs'));
  return (
    <Dialog title="Plan a move" close={close}>
      <Form
        submit={async () => setPlan(await admin().planOperation(goal))}
        action="Preview"
        isReady={!hasNodes || leaving.length > 0}
      >
        <Field label="Operation" hint={KINDS[kind].hint}>
          <select value={kind} onChange={({ currentTarget }) => setKind(currentTarget.value as Kind)}>
            {Object.entries(KINDS)
              .filter(([each]) => isOffered(each))
              .map(([each, { label }]) => (
                <option key={each} value={each}>
                  {label}
                </option>
              ))}
          </select>
        </Field>
        {hasNodes &&
          nodes.value.value?.brokers.map(({ id, rack, isFenced }) => (
            <label key={id} class="check">
              <input
                type="checkbox"
                checked={leaving.includes(id)}
                onChange={({ currentTarget }) =>
                  setLeaving(
                    currentTarget.checked ? [...leaving, id] : leaving.filter((other) => other !== id),
                  )
                }
              />
              Node {id}{' '}
              <small>{[rack && `rack ${rack}`, isFenced && 'down'].filter(Boolean).join(', ')}</small>
            </label>
          ))}
        {hasFactor && (
          <Field
            label="Replication factor"
            hint={
              kind === 'scale'
                ? 'A value applies to all topics.'
                : 'Topics with more replicas are lowered to this value.'
            }
          >
            <input
              type="number"
              min={1}
              placeholder={kind === 'scale' ? 'automatic' : 'unchanged'}
              value={factor}
              onInput={({ currentTarget }) => setFactor(currentTarget.value)}
            />
          </Field>
        )}
        {usesController() && <LimitFields limits={limits} change={setLimits} placeholder="default" />}
      </Form>
    </Dialog>
  );
}

interface PreviewProps {
  readonly goal: ClusterOperationGoal;
  readonly plan: ClusterOperationPlan;
  readonly close: () => void;
}

function Preview({ goal, plan, close }: PreviewProps) {
  const { moves, voters, obstacle } = plan;
  const begin = async () => {
    if (usesController()) await admin().startOperation(goal);
    else await startMoves(goal, plan);
    notify(`Started: ${titleOf(goal)}`);
    close();
  };
  const votersNow = quorum.value.value?.currentVoters.map(({ replicaId }) => replicaId).sort((a, b) => a - b);
  const single = goal.kind === 'rebalance' && singleCopyWarning(moves.map(toReassignment));
  return (
    <Dialog title={`Plan: ${titleOf(goal)}`} close={close}>
      <Form
        submit={begin}
        action="Start"
        isDanger={goal.kind === 'remove'}
        isReady={goal.kind !== 'rebalance' || moves.length > 0}
      >
        <p>
          {summaryOf(goal, plan)}
          {votersNow &&
            `${votersNow}` !== `${voters}` &&
            ` The voters change from ${votersNow.join(', ')} to ${voters.join(', ')}.`}
          {goal.kind === 'scale' &&
            ' The defaults for new topics and min.insync.replicas follow the replication factor.'}
          {goal.kind === 'remove' &&
            ' At the end, this page asks you to stop the nodes, and they leave the cluster.'}
        </p>
        <Notes obstacle={obstacle?.message} warnings={plan.warnings} />
        {single && <p class="failure">{single}</p>}
        {/* biome-ignore lint/a11y/noNoninteractiveTabindex: scrollable content must be keyboard accessible */}
        <ul class="moves" tabIndex={0}>
          {moves.map(({ topic, partition, from, to }) => (
            <li key={`${topic}-${partition}`}>
              <span>
                {topic} <small>{partition}</small>
              </span>
              <span>
                {from.join(', ')} → <b>{to.join(', ')}</b>
              </span>
            </li>
          ))}
        </ul>
      </Form>
    </Dialog>
  );
}

/** The throttle applies to each node, so the node that receives the most bytes takes the longest. */
function summaryOf({ throttleBytesPerSec }: ClusterOperationGoal, { moves }: ClusterOperationPlan): string {
  if (moves.length === 0) return 'No partition needs to move.';
  const received = new Map<number, number>();
  for (const { from, to, totalBytes } of moves) {
    const added = to.filter((id) => !from.includes(id));
    for (const id of added) received.set(id, (received.get(id) ?? 0) + totalBytes / added.length);
  }
  const total = moves.reduce((sum, { totalBytes }) => sum + totalBytes, 0);
  const time = throttleBytesPerSec
    ? `, for at least ${remainingText((1000 * Math.max(0, ...received.values())) / throttleBytesPerSec)}`
    : '';
  return `${counted(moves.length, 'partition')} to move, ${bytes(total)} to copy${time}. The partitions stay available.`;
}

const toReassignment = ({ topic, partition, to }: ClusterOperationMove): NewReassignment => ({
  topic,
  partition,
  replicas: to,
});

async function startMoves(
  { nodes = [] }: ClusterOperationGoal,
  { moves }: ClusterOperationPlan,
): Promise<void> {
  for (const broker of nodes) await admin().alterConfigs({ broker }, { [CORDONED]: '*' });
  const wanted = moves.map(toReassignment);
  const rejected = (await admin().alterPartitionReassignments(wanted)).find(
    ({ error }) => error !== undefined,
  );
  if (rejected?.error) throw rejected.error;
}
