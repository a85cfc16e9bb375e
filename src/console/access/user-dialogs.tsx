/** The dialogs that create a user, rotate its password and remove it. */

import { useMemo, useState } from 'preact/hooks';
import type { ResponseOf } from '../../core/protocol/api.ts';
import { DescribeUser } from '../../core/protocol/messages/sessions.ts';
import { Feed, useFeeds } from '../feed.ts';
import { admin, theClient } from '../session.ts';
import { counted } from '../text/format.ts';
import { Dialog, Field, Form } from '../ui/dialog.tsx';
import { Failure } from '../ui/failure.tsx';
import { notify } from '../ui/notice.tsx';

type Description = ResponseOf<typeof DescribeUser>;

interface UserProps {
  readonly user: string;
  readonly close: () => void;
}

/** Fails on the nodes of earlier releases. */
const describe = (user: string): Promise<Description> =>
  theClient().internalCluster().sendHedged(DescribeUser, { user });

function useDescription(user: string): Feed<Description> {
  const feed = useMemo(() => new Feed(() => describe(user), 5_000), [user]);
  useFeeds(feed);
  return feed;
}

/** Lists what belongs to a user name, regardless of its holder. */
const holdingsOf = ({ isSuperUser, grants, quotas }: Description): string =>
  [
    isSuperUser && 'the status of a super user',
    grants && counted(grants, 'grant'),
    quotas && counted(quotas, 'quota'),
  ]
    .filter(Boolean)
    .join(', ');

function PasswordField({
  value,
  change,
}: {
  readonly value: string;
  readonly change: (value: string) => void;
}) {
  return (
    <Field label="Password" hint="Only a salted hash is sent to the cluster">
      <input
        type="password"
        autocomplete="new-password"
        value={value}
        onInput={({ currentTarget }) => change(currentTarget.value)}
      />
    </Field>
  );
}

/** Creates a user, or changes the password of an existing user. */
export function NewUser({ close }: Pick<UserProps, 'close'>) {
  const [user, setUser] = useState('');
  const [password, setPassword] = useState('');
  const [warned, warn] = useState<{ readonly user: string; readonly inherited: string } | undefined>(
    undefined,
  );
  const isWarned = warned?.user === user;
  const save = async () => {
    const before = await describe(user).catch(() => undefined);
    const inherited = before?.credentials.length === 0 && holdingsOf(before);
    if (inherited && !isWarned) return warn({ user, inherited });
    await admin().setPassword(user, password);
    notify(`Saved user ${user}`);
    close();
  };
  return (
    <Dialog title="New user" close={close}>
      <Form submit={save} action={isWarned ? 'Save anyway' : 'Save'} isReady={user !== '' && password !== ''}>
        <Field label="Name" hint="If the user exists, the password is replaced">
          <input
            autofocus
            autocomplete="off"
            value={user}
            onInput={({ currentTarget }) => setUser(currentTarget.value)}
          />
        </Field>
        <PasswordField value={password} change={setPassword} />
        {isWarned && <Failure error={{ message: `The new user inherits ${warned.inherited}.` }} />}
      </Form>
    </Dialog>
  );
}

/** Adds a second password, or revokes one of two. */
export function RotatePassword({ user, close }: UserProps) {
  const { value: described, error } = useDescription(user);
  const [password, setPassword] = useState('');
  const [which, setWhich] = useState<'old' | 'new'>('old');
  const add = async () => {
    await admin().addPassword(user, password);
    notify(`${user} has two passwords now`);
    close();
  };
  const revoke = async () => {
    await admin().revokePassword(user, which);
    notify(`Revoked the ${which} password of ${user}`);
    close();
  };
  return (
    <Dialog title={`Rotate the password of ${user}`} close={close}>
      {!described.value ? (
        <div>{error.value ? <Failure error={error.value} /> : 'Loading…'}</div>
      ) : described.value.isRotating ? (
        <Form submit={revoke} action="Revoke" isDanger>
          <p>The user has two passwords. Revoking one ends the sessions that use it.</p>
          <Field label="Password to revoke">
            <select
              value={which}
              onChange={({ currentTarget }) => setWhich(currentTarget.value as typeof which)}
            >
              <option>old</option>
              <option>new</option>
            </select>
          </Field>
        </Form>
      ) : (
        <Form submit={add} action="Add password" isReady={password !== ''}>
          <p>Both passwords stay valid until you revoke one here.</p>
          <PasswordField value={password} change={setPassword} />
        </Form>
      )}
    </Dialog>
  );
}

export function RemoveUser({ user, close }: UserProps) {
  const described = useDescription(user).value.value;
  const kept =
    described && holdingsOf(described.removesGrants ? { ...described, grants: 0, quotas: 0 } : described);
  const remove = async () => {
    await admin().deleteUser(user);
    notify(`Removed user ${user}`);
    close();
  };
  return (
    <Dialog title={`Remove the user ${user}`} close={close}>
      <Form submit={remove} action="Remove" isDanger>
        {described && (
          <p>Its sessions end{described.removesGrants && ', and its grants and quotas are removed'}.</p>
        )}
        {kept && <p>A new user of this name would inherit {kept}.</p>}
      </Form>
    </Dialog>
  );
}
