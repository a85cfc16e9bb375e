import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { ClusterOperation } from '../../client/index.ts';
import { may } from '../permissions.ts';
import { admin } from '../session.ts';
import { bytes, count, duration, time } from '../text/format.ts';
import { Dialog, Form } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';
import { LimitFields, type Limits, limitsOf } from './limit-fields.tsx';
import type { Total } from './move-rows.ts';
import { operation, remainingText, sentence, stateText, titleOf } from './operation.ts';

/** An operation changes replicas, voters and configs. */
export const mayOperate = (): boolean => may('alter') && may('alterConfigs');

const secondsText = (ms: number): string => time(ms).replace(/\.\d+$/, '');

/** Shows the running operation with its obstacle, or the result of the last one. */
export function OperationPanel({ shown }: { readonly shown: ClusterOperation }) {
  const [dialog, setDialog] = useState<'cancel' | 'limits' | undefined>(undefined);
  const { kind, state, obstacle, warnings, startedMs, endedMs, throttleBytesPerSec } = shown;
  const close = () => {
    setDialog(undefined);
    void operation.refresh();
  };
  const isRunning = endedMs === null;
  const isAutomatic = kind === 'replace' || kind === 'repair';
  const facts = [
    `started ${isAutomatic ? 'automatically ' : ''}${secondsText(startedMs)}`,
    !isRunning && `took ${duration(Math.max(1_000, endedMs - startedMs))}`,
    isRunning && throttleBytesPerSec !== null && `at most ${bytes(throttleBytesPerSec)}/s per node`,
  ];
  return (
    <section class="panel operation" aria-label={isRunning ? 'Running operation' : 'Last operation'}>
      <header>
        <h2>{titleOf(shown)}</h2>
        <span class={`tag ${obstacle ? 'warning' : state === 'done' ? 'good' : ''}`}>{stateText(shown)}</span>
        <small>{facts.filter(Boolean).join(' · ')}</small>
        {isRunning && state !== 'cancelling' && mayOperate() && (
          <span class="actions end">
            {!isAutomatic && state !== 'stopping' && (
              <button type="button" onClick={() => setDialog('limits')}>
                Change limits
              </button>
            )}
            <button type="button" class="danger" onClick={() => setDialog('cancel')}>
              Cancel
            </button>
          </span>
        )}
      </header>
      <Notes obstacle={obstacle?.message} warnings={warnings} />
      {shown.totalPartitions > 0 && (
        <CopyFigures
          progress={shown}
          bytesPerSecond={shown.moves.length > 0 ? shown.bytesPerSec : undefined}
          remainingMs={obstacle ? undefined : (shown.remainingMs ?? undefined)}
          isCopying={isRunning && shown.movedPartitions < shown.totalPartitions}
          hasBar={!obstacle}
        >
          {count(shown.movedPartitions)} <small>of {count(shown.totalPartitions)} moved</small>
        </CopyFigures>
      )}
      {isRunning && dialog === 'cancel' && <CancelDialog running={shown} close={close} />}
      {isRunning && dialog === 'limits' && <LimitsDialog running={shown} close={close} />}
    </section>
  );
}

interface NotesProps {
  readonly obstacle: string | undefined;
  readonly warnings: readonly string[];
}

/** Shows why an operation stands still, and what it gives up. */
export function Notes({ obstacle, warnings }: NotesProps) {
  const notes = [...(obstacle ? [obstacle] : []), ...warnings];
  if (notes.length === 0) return null;
  return (
    <ul class="problems">
      {notes.map((note) => (
        <li key={note} class="warning">
          <span>{sentence(note)}</span>
        </li>
      ))}
    </ul>
  );
}

interface FiguresProps extends Total {
  /** False once nothing is left to copy, so that there is no rate or remaining time. */
  readonly isCopying: boolean;
  /** False while something other than the copying is in the way. */
  readonly hasBar: boolean;
  /** The number of partitions. */
  readonly children: ComponentChildren;
}

export function CopyFigures({
  progress,
  bytesPerSecond,
  remainingMs,
  isCopying,
  hasBar,
  children,
}: FiguresProps) {
  const { copiedBytes, totalBytes } = progress;
  return (
    <>
      <dl class="figures">
        <div>
          <dt>Partitions</dt>
          <dd>{children}</dd>
        </div>
        <div>
          <dt>Copied</dt>
          <dd>
            {bytes(copiedBytes)} <small>of {bytes(totalBytes)}</small>
          </dd>
        </div>
        {isCopying && (
          <>
            <div>
              <dt>Rate</dt>
              <dd>{bytesPerSecond === undefined ? '–' : `${bytes(bytesPerSecond)}/s`}</dd>
            </div>
            <div>
              <dt>Remaining</dt>
              <dd>{remainingMs === undefined ? '–' : remainingText(remainingMs)}</dd>
            </div>
          </>
        )}
      </dl>
      {isCopying && hasBar && (
        <progress value={copiedBytes} max={totalBytes || 1} aria-label="Copied in total" />
      )}
    </>
  );
}

interface DialogProps {
  readonly running: ClusterOperation;
  readonly close: () => void;
}

function CancelDialog({ running, close }: DialogProps) {
  const cancel = async () => {
    const isCancelled = await admin().cancelOperation(running.id);
    notify(isCancelled ? 'Cancelling the operation' : 'The operation has already ended');
    close();
  };
  return (
    <Dialog title={`Cancel "${titleOf(running)}"`} close={close}>
      <Form submit={cancel} action="Cancel the operation" isDanger>
        <p>
          The unfinished moves are withdrawn, and their copies are deleted. Partitions that have moved stay
          where they are.
        </p>
      </Form>
    </Dialog>
  );
}

/** Repeating the goal of the running operation changes only its limits. */
function LimitsDialog({ running, close }: DialogProps) {
  const [limits, setLimits] = useState<Limits>({ throttle: '', diskPercent: '' });
  const save = async () => {
    const { id, kind, nodes } = running;
    const now = await admin().describeOperation();
    if (now?.id !== id || now.endedMs !== null || kind === 'replace' || kind === 'repair')
      throw new Error('The operation has already ended');
    await admin().startOperation({ kind, nodes, ...limitsOf(limits) });
    notify('Changed the limits');
    close();
  };
  return (
    <Dialog title="Change the limits" close={close}>
      <Form submit={save} action="Save">
        <LimitFields limits={limits} change={setLimits} placeholder="unchanged" />
      </Form>
    </Dialog>
  );
}
