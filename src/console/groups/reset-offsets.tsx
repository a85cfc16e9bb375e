import { useState } from 'preact/hooks';
import type { GroupDescription } from '../../client/index.ts';
import type {
  OffsetChange,
  OffsetResetTarget,
  PartitionLag,
} from '../../core/client/admin/operation-types.ts';
import { inputTime } from '../records/start.ts';
import { admin } from '../session.ts';
import { count, counted } from '../text/format.ts';
import { Dialog, Field, Form } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';
import { SettledInput } from '../ui/settled-input.tsx';

interface Props {
  readonly group: GroupDescription;
  readonly partitions: readonly PartitionLag[];
  /** The partition that is selected at first. By default, all are. */
  readonly only: PartitionLag | undefined;
  readonly close: () => void;
}

const TARGETS = {
  earliest: 'Earliest: read all records again',
  latest: 'Latest: skip existing records',
  timestamp: 'A timestamp',
  offset: 'An offset',
  shift: 'Shift by a number of records',
} as const;
type Target = keyof typeof TARGETS;

/** A dialog that previews the new offsets before committing them. */
export function ResetOffsets({ group, partitions, only, close }: Props) {
  const [to, setTo] = useState<Target>('earliest');
  const [number, setNumber] = useState(0);
  const [timeMs, setTimeMs] = useState(Date.now() - 3_600_000);
  const [topic, setTopic] = useState(only?.topic ?? '');
  const [partition, setPartition] = useState(String(only?.partition ?? ''));
  const [moves, setMoves] = useState<readonly OffsetChange[] | undefined>(undefined);
  const topics = [...new Set(partitions.map((each) => each.topic))];
  const ofTopic = partitions.filter((each) => topic === '' || each.topic === topic);
  const preview = async () => {
    const chosen = ofTopic.filter((each) => partition === '' || String(each.partition) === partition);
    setMoves(await admin().planOffsetReset(group.groupId, targetOf(to, number, timeMs), chosen));
  };
  const move = async () => {
    await admin()[group.isShareGroup ? 'alterShareOffsets' : 'alterOffsets'](
      group.groupId,
      (moves ?? []).map(({ newOffset, ...position }) => ({ ...position, offset: newOffset })),
    );
    notify(`Reset the offsets of ${group.groupId}`);
    close();
  };
  const title = `Reset the offsets of ${group.groupId}`;
  if (group.members.length > 0)
    return (
      <Dialog title={title} close={close}>
        <p>
          The group has {counted(group.members.length, 'member')}, whose commits would overwrite the new
          offsets. Stop all members first. This dialog updates when the group is empty.
        </p>
      </Dialog>
    );
  if (moves)
    return (
      <Dialog title={title} close={close}>
        <Form submit={move} action={`Reset ${counted(moves.length, 'partition')}`} isReady={moves.length > 0}>
          {/* biome-ignore lint/a11y/noNoninteractiveTabindex: scrollable content must be keyboard accessible */}
          <ul class="moves" tabIndex={0}>
            {moves.map(({ topic, partition, oldOffset, newOffset }) => (
              <li key={`${topic}-${partition}`}>
                <span>
                  {topic} <small>{partition}</small>
                </span>
                <span>
                  {oldOffset === null ? '–' : count(oldOffset)} → <b>{count(newOffset)}</b>
                </span>
              </li>
            ))}
          </ul>
        </Form>
      </Dialog>
    );
  return (
    <Dialog title={title} close={close}>
      <Form submit={preview} action="Preview">
        <Field label="Reset to">
          <select value={to} onChange={({ currentTarget }) => setTo(currentTarget.value as Target)}>
            {Object.entries(TARGETS).map(([name, text]) => (
              <option key={name} value={name}>
                {text}
              </option>
            ))}
          </select>
        </Field>
        {(to === 'offset' || to === 'shift') && (
          <Field
            label={to === 'offset' ? 'Offset' : 'Records'}
            hint={to === 'shift' ? 'Use a negative number to move back' : undefined}
          >
            <input
              type="number"
              required
              value={number}
              onInput={({ currentTarget }) => setNumber(currentTarget.valueAsNumber)}
            />
          </Field>
        )}
        {to === 'timestamp' && (
          <Field label="Time" hint="Resets to the first record at or after this time">
            <SettledInput
              type="datetime-local"
              step={1}
              value={inputTime(timeMs)}
              change={(value) => setTimeMs(new Date(value).getTime())}
            />
          </Field>
        )}
        {topics.length > 1 && (
          <Field label="Topic">
            <select
              value={topic}
              onChange={({ currentTarget }) => {
                setTopic(currentTarget.value);
                setPartition('');
              }}
            >
              <option value="">all topics</option>
              {topics.map((each) => (
                <option key={each}>{each}</option>
              ))}
            </select>
          </Field>
        )}
        {(topic !== '' || topics.length === 1) && (
          <Field label="Partition">
            <select value={partition} onChange={({ currentTarget }) => setPartition(currentTarget.value)}>
              <option value="">all partitions</option>
              {ofTopic.map((each) => (
                <option key={each.partition}>{each.partition}</option>
              ))}
            </select>
          </Field>
        )}
      </Form>
    </Dialog>
  );
}

function targetOf(to: Target, number: number, timestamp: number): OffsetResetTarget {
  if (to === 'offset') return { to, offset: number };
  if (to === 'shift') return { to, by: number };
  return to === 'timestamp' ? { to, timestamp } : { to };
}
