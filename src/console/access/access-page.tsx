import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { UserListing } from '../../client/index.ts';
import { Feed, useFeeds } from '../feed.ts';
import { may } from '../permissions.ts';
import { admin } from '../session.ts';
import { Failure } from '../ui/failure.tsx';
import { Icon } from '../ui/icons.tsx';
import { type Column, Table } from '../ui/table.tsx';
import { AclPanel } from './acl-panel.tsx';
import { SessionsPanel } from './sessions-panel.tsx';
import { NewUser, RemoveUser, RotatePassword } from './user-dialogs.tsx';

const users = new Feed(() => admin().listUsers(), 5_000);

/** Lists and edits users, ACLs and sessions. */
export function AccessPage() {
  useFeeds(users);
  const [dialog, open] = useState<VNode | undefined>(undefined);
  const close = () => {
    open(undefined);
    void users.refresh();
  };
  return (
    <>
      <header class="page-head">
        <h1>Access</h1>
      </header>
      <section class="panel">
        <div class="panel-head">
          <h2>Users</h2>
          {may('alter') && (
            <button type="button" class="end" onClick={() => open(<NewUser close={close} />)}>
              <Icon name="plus" />
              New user
            </button>
          )}
        </div>
        {users.error.value && <Failure error={users.error.value} />}
        {users.value.value && (
          <Table
            label="Users"
            columns={may('alter') ? [...USERS, ...actionColumns(open, close)] : USERS}
            rows={users.value.value}
            keyOf={({ user }) => user}
          >
            <p>There are no users. Any client can connect unless the nodes require authentication.</p>
          </Table>
        )}
      </section>
      <AclPanel />
      {may('alter') && <SessionsPanel />}
      {dialog}
    </>
  );
}

const USERS: readonly Column<UserListing>[] = [
  { title: 'User', width: 2, by: ({ user }) => user, cell: ({ user }) => user },
  { title: 'SASL mechanisms', width: 2, cell: ({ mechanisms }) => mechanisms.join(', ') },
];

const actionColumns = (open: (dialog: VNode) => void, close: () => void): Column<UserListing>[] => [
  {
    title: 'Password',
    isNumber: true,
    cell: ({ user }) => (
      <button
        type="button"
        class="quiet small"
        aria-label={`Rotate the password of ${user}`}
        onClick={() => open(<RotatePassword user={user} close={close} />)}
      >
        Rotate
      </button>
    ),
  },
  {
    title: 'Remove',
    isNumber: true,
    cell: ({ user }) => (
      <button
        type="button"
        class="quiet small"
        aria-label={`Remove ${user}`}
        onClick={() => open(<RemoveUser user={user} close={close} />)}
      >
        <Icon name="close" />
      </button>
    ),
  },
];
