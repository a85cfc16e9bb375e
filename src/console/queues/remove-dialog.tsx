import { useEffect, useMemo, useState } from 'preact/hooks';
import type { DeadLetter, QueueDescription } from '../../client/index.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { displayQueueName } from '../../queues/client/bullmq/bullmq-names.ts';
import { theClient } from '../session.ts';
import { count, counted } from '../text/format.ts';
import { Dialog, Form, TypedName } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';
import { currently } from './figures.ts';

/** An action on the selected dead letters or, if none are selected, on all that match the search. */
export interface Removal {
  readonly action: 'Redrive' | 'Purge';
  readonly selected: readonly DeadLetter[];
  readonly search: string;
}

interface Props {
  readonly queue: QueueDescription;
  readonly removal: Removal;
  readonly close: () => void;
}

export function RemoveDialog({ queue: described, removal: { action, selected, search }, close }: Props) {
  const queue = displayQueueName(described.name);
  const [typed, setTyped] = useState('');
  const [done, onProgress] = useState(0);
  const closed = useMemo(() => new AbortController(), []);
  useEffect(() => () => closed.abort(), []);
  const isPurge = action === 'Purge';
  const [selection, subject] =
    selected.length > 0
      ? [selected, counted(selected.length, 'selected dead letter')]
      : search
        ? [{ errorIncludes: search }, `all dead letters whose error contains “${printable(search)}”`]
        : ['all' as const, `all dead letters${currently(described, 'dead')}`];
  const submit = async () => {
    const admin = theClient().admin({ signal: closed.signal });
    const result = await admin[isPurge ? 'purgeDeadLetters' : 'redriveDeadLetters'](
      described.name,
      selection,
      {
        onProgress,
      },
    );
    const skipped =
      result.skipped > 0 ? ` and skipped ${count(result.skipped)} that are too large or have no payload` : '';
    notify(`${isPurge ? 'Purged' : 'Redrove'} ${counted(result.count, 'dead letter')}${skipped}`);
    close();
  };
  return (
    <Dialog title={`${action} dead letters`} close={close}>
      <Form
        submit={submit}
        action={isPurge ? 'Purge permanently' : 'Redrive'}
        isDanger={isPurge}
        isReady={!isPurge || typed === queue}
      >
        <p>
          {isPurge
            ? `This permanently discards ${subject}.`
            : `This moves ${subject} back into ${queue}. Each job starts again with its first attempt.`}
        </p>
        {isPurge && <TypedName name={queue} value={typed} change={setTyped} />}
        {done > 0 && <p role="status">{count(done)} done. Close this dialog to stop.</p>}
      </Form>
    </Dialog>
  );
}
