import { useState } from 'preact/hooks';
import { admin } from '../session.ts';
import { Dialog, Field, Form } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';

/** Creates a user, or changes the password of an existing user. */
export function NewUser({ close }: { readonly close: () => void }) {
  const [user, setUser] = useState('');
  const [password, setPassword] = useState('');
  const save = async () => {
    await admin().setPassword(user, password);
    notify(`Saved user ${user}`);
    close();
  };
  return (
    <Dialog title="New user" close={close}>
      <Form submit={save} action="Save" isReady={user !== '' && password !== ''}>
        <Field label="Name" hint="If the user exists, the password is replaced">
          <input
            autofocus
            autocomplete="off"
            value={user}
            onInput={({ currentTarget }) => setUser(currentTarget.value)}
          />
        </Field>
        <Field label="Password" hint="Only a salted hash is sent to the cluster">
          <input
            type={'password'}
            autocomplete={'new-password'}
            value={password}
            onInput={({ currentTarget }) => setPassword(currentTarget.value)}
          />
        </Field>
      </Form>
    </Dialog>
  );
}
