import { useState } from 'preact/hooks';
import type { JobPriority } from '../../client/index.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { displayQueueName } from '../../queues/client/bullmq/bullmq-names.ts';
import { PRIORITIES } from '../../queues/client/names.ts';
import { Dialog, Field, Form } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';
import type { TabProps } from './queue-access.ts';

const EMPTY = {
  value: '',
  format: 'JSON',
  jobId: '',
  key: '',
  priority: 'normal',
  rank: '',
  delay: '',
  attempts: '',
};

/** Adds one job. Its value is sent as typed, so that long numbers keep their digits. */
export function AddJob({ queue, jobs, close }: TabProps & { close(): void }) {
  const [draft, setDraft] = useState(EMPTY);
  const bound = (name: keyof typeof EMPTY) => ({
    value: draft[name],
    onInput: ({ currentTarget }: { readonly currentTarget: { readonly value: string } }) =>
      setDraft((before) => ({ ...before, [name]: currentTarget.value })),
  });
  const submit = async () => {
    if (draft.format === 'JSON') checkJson(draft.value);
    const { id, duplicate } = await jobs.add(new TextEncoder().encode(draft.value), {
      jobId: draft.jobId || undefined,
      key: draft.key || undefined,
      priority: draft.priority === 'number' ? Number(draft.rank) : (draft.priority as JobPriority),
      attempts: draft.attempts === '' ? undefined : Number(draft.attempts),
      delayMs: draft.delay === '' ? undefined : Number(draft.delay) * 1000,
    });
    if (duplicate) throw new Error(`Nothing was added, because the job ${printable(id)} is not finished.`);
    notify(`Added job ${printable(id)}`);
    close();
  };
  return (
    <Dialog title={`Add a job to ${displayQueueName(queue.name)}`} close={close}>
      <Form submit={submit} action="Add">
        <Field label="Value">
          <textarea rows={6} autofocus spellcheck={false} {...bound('value')} />
        </Field>
        <div class="fields">
          <Field label="Format">
            <select {...bound('format')}>
              <option>JSON</option>
              <option>Text</option>
            </select>
          </Field>
          <Field label="Key">
            <input autocomplete="off" {...bound('key')} />
          </Field>
          <Field label="Priority">
            <select {...bound('priority')}>
              {PRIORITIES.map((each) => (
                <option key={each}>{each}</option>
              ))}
              <option>number</option>
            </select>
          </Field>
          {draft.priority === 'number' && (
            <Field label="Number" hint="The lowest runs first">
              <input type="number" required min={0} {...bound('rank')} />
            </Field>
          )}
          <Field label="Attempts">
            <input type="number" min={1} placeholder="Queue's setting" {...bound('attempts')} />
          </Field>
          <Field label="Delay in seconds">
            <input type="number" min={0} step="any" {...bound('delay')} />
          </Field>
        </div>
        <Field
          label="Job id"
          hint="Optional. A job with an id is tracked, so its progress and result can be looked up."
        >
          <input autocomplete="off" {...bound('jobId')} />
        </Field>
      </Form>
    </Dialog>
  );
}

/** A worker with the default serde would turn anything else into a dead letter. */
function checkJson(text: string): void {
  try {
    JSON.parse(text);
  } catch (error) {
    throw new Error(`The value is not valid JSON: ${(error as Error).message}`);
  }
}
