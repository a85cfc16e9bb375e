import { useState } from 'preact/hooks';
import { admin } from '../session.ts';
import { Dialog, Field, Form } from '../ui/dialog.tsx';
import { tell } from '../ui/notice.tsx';

/** Adds a user, or gives one that is there another password. */
export function NewUser({ close }: { readonly close: () => void }) {
  const [user, setUser] = useState('');
  const [password, setPassword] = useState('');
  const save = async () => {
    await admin().setPassword(user, password);
    tell(`${user} can log in`);
    close();
  };
  return (
    <Dialog title="New user" close={close}>
      <Form submit={save} action="Save" isReady={user !== '' && password !== ''}>
        <Field label="Name" hint="A user who is there gets this password instead">
          <input
            autofocus
            autocomplete="off"
            value={user}
            onInput={({ currentTarget }) => setUser(currentTarget.value)}
          />
        </Field>
        <Field label="Password" hint="It is salted here, and never sent">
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
