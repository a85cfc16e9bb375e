import { useState } from 'preact/hooks';
import type { QueueDescription } from '../../client/index.ts';
import { displayQueueName } from '../../queues/client/bullmq/bullmq-names.ts';
import { admin } from '../session.ts';
import { counted } from '../text/format.ts';
import { Dialog, Form, TypedName } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';
import { AddJob } from './add-job.tsx';
import { currently } from './figures.ts';
import type { TabProps } from './queue-access.ts';

/** Adds a job, and pauses, resumes and drains a queue, each after a confirmation. */
export function QueueActions(props: TabProps) {
  const { queue, changed } = props;
  const [action, choose] = useState<'Add' | 'Pause' | 'Resume' | 'Drain'>();
  const toggle = queue.paused ? 'Resume' : 'Pause';
  const close = () => {
    choose(undefined);
    void changed();
  };
  const setPaused = async () => {
    await admin().setQueuePaused(queue.name, action === 'Pause');
    notify(`${action}d ${displayQueueName(queue.name)}`);
    close();
  };
  return (
    <span class="actions">
      <button type="button" class="main" onClick={() => choose('Add')}>
        Add a job
      </button>
      <button type="button" onClick={() => choose(toggle)}>
        {toggle}…
      </button>
      <button type="button" class="danger" onClick={() => choose('Drain')}>
        Drain…
      </button>
      {action === 'Add' && <AddJob {...props} close={close} />}
      {action && action !== 'Add' && (
        <Dialog title={`${action} ${displayQueueName(queue.name)}`} close={close}>
          {action === 'Drain' ? (
            <Drain queue={queue} close={close} />
          ) : (
            <Form submit={setPaused} action={action}>
              <p>
                {action === 'Pause'
                  ? 'No worker starts a job until the queue is resumed. Running jobs continue, and jobs can still be added.'
                  : 'The workers start jobs again.'}
              </p>
            </Form>
          )}
        </Dialog>
      )}
    </span>
  );
}

function Drain({ queue, close }: { readonly queue: QueueDescription; readonly close: () => void }) {
  const [typed, setTyped] = useState('');
  const [delayed, setDelayed] = useState(false);
  const submit = async () => {
    notify(`Discarded ${counted((await admin().drainQueue(queue.name, { delayed })).count, 'job')}`);
    close();
  };
  return (
    <Form
      submit={submit}
      action="Discard permanently"
      isDanger
      isReady={typed === displayQueueName(queue.name)}
    >
      <p>
        This permanently discards all waiting and retrying jobs
        {currently(queue, 'waiting', 'retrying')}. Running jobs and schedules stay.
      </p>
      <label class="check">
        <input type="checkbox" checked={delayed} onChange={() => setDelayed(!delayed)} />
        Also discard delayed jobs{currently(queue, 'delayed')}
      </label>
      <TypedName name={displayQueueName(queue.name)} value={typed} change={setTyped} />
    </Form>
  );
}
