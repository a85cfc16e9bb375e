import { useState } from 'preact/hooks';
import type { AclEntry } from '../../client/index.ts';
import { OPERATION, RESOURCE } from '../../core/protocol/access/access.ts';
import { resourceNamed } from '../queues/names.ts';
import { admin } from '../session.ts';
import { Dialog, Field, Form } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';

const CLUSTER = 'kafka-cluster';
const EMPTY: AclEntry = {
  permission: 'allow',
  principal: 'User:',
  operation: 'read',
  resource: 'topic',
  name: '',
  pattern: 'literal',
  host: '*',
};
const words = (numbers: object) => Object.keys(numbers).filter((word) => word !== 'any');

export function NewEntry({ topic, close }: { readonly topic: string; readonly close: () => void }) {
  const [entry, setEntry] = useState({ ...EMPTY, name: topic });
  const set = (change: Partial<AclEntry>) => setEntry({ ...entry, ...change });
  const [keys, setKeys] = useState('');
  const isTopic = entry.resource === 'topic';
  const isCluster = entry.resource === 'cluster';
  const storedName = resourceNamed(entry.name);
  // No topic can have a name such as `{mail}`, but a group or a transactional id can.
  const [isQueue = isTopic, setIsQueue] = useState<boolean>();
  const add = async () => {
    await admin().createAcls([
      {
        ...entry,
        ...(isQueue && { name: storedName }),
        ...(isTopic && keys !== '' && { keys }),
        ...(isCluster && { name: CLUSTER, pattern: 'literal' }),
      },
    ]);
    notify('Added the entry');
    close();
  };
  const choice = (name: 'permission' | 'operation' | 'resource' | 'pattern', options: readonly string[]) => (
    <select value={entry[name]} onChange={({ currentTarget }) => set({ [name]: currentTarget.value })}>
      {options.map((each) => (
        <option key={each}>{each}</option>
      ))}
    </select>
  );
  return (
    <Dialog title="New ACL entry" close={close}>
      <Form
        submit={add}
        action="Add"
        isReady={/^(User(@[^:]+)?|Group@[^:]+):./.test(entry.principal) && (isCluster || entry.name !== '')}
      >
        <Field
          label="Principal"
          hint="User:alice, User@staff:alice, Group@staff:support, or User:* for all users"
        >
          <input
            autofocus
            value={entry.principal}
            onInput={({ currentTarget }) => set({ principal: currentTarget.value })}
          />
        </Field>
        <div class="fields">
          <Field label="Permission">{choice('permission', ['allow', 'deny'])}</Field>
          <Field label="Operation">{choice('operation', words(OPERATION))}</Field>
          <Field label="Resource">{choice('resource', words(RESOURCE))}</Field>
        </div>
        {!isCluster && (
          <div class="fields">
            <Field label="Name" hint="* for all">
              <input value={entry.name} onInput={({ currentTarget }) => set({ name: currentTarget.value })} />
            </Field>
            <Field label="Pattern type">{choice('pattern', ['literal', 'prefixed'])}</Field>
          </div>
        )}
        {!isCluster && storedName !== entry.name && (
          <label class="check">
            <input type="checkbox" checked={isQueue} onChange={() => setIsQueue(!isQueue)} />
            This belongs to a BullMQ queue, and is stored as {storedName}
          </label>
        )}
        {isTopic && (
          <Field label="Record keys" hint="Empty for all; {sub} or {sub}/* for each user's own">
            <input value={keys} onInput={({ currentTarget }) => setKeys(currentTarget.value)} />
          </Field>
        )}
        <Field label="Host" hint="The IP address of the client; * for any">
          <input value={entry.host} onInput={({ currentTarget }) => set({ host: currentTarget.value })} />
        </Field>
      </Form>
    </Dialog>
  );
}
