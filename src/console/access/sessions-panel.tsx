import { useState } from 'preact/hooks';
import type { SessionListing } from '../../core/client/admin/types.ts';
import { Feed, useFeeds } from '../feed.ts';
import { admin } from '../session.ts';
import { count } from '../text/format.ts';
import { Dialog, Field, Form } from '../ui/dialog.tsx';
import { LongName } from '../ui/long-name.tsx';
import { notify } from '../ui/notice.tsx';
import { type Column, Table } from '../ui/table.tsx';
import { groupBy } from './acl-rows.ts';

type Row = readonly [principal: string, sessions: readonly SessionListing[]];

const sessions = new Feed(() => admin().listSessions(), 5_000);

/** Lists the connected principals, and ends their sessions. */
export function SessionsPanel() {
  useFeeds(sessions);
  const [ending, setEnding] = useState<string | undefined>(undefined);
  const list = sessions.value.value;
  const end: Column<Row> = {
    title: 'End',
    isNumber: true,
    cell: ([principal]) => (
      <button
        type="button"
        class="quiet small"
        aria-label={`End the sessions of ${principal}`}
        onClick={() => setEnding(principal)}
      >
        End
      </button>
    ),
  };
  return (
    <section class="panel">
      <div class="panel-head">
        <h2>Sessions</h2>
        <button type="button" class="end" onClick={() => setEnding('')}>
          End sessions
        </button>
      </div>
      {sessions.error.value && (
        <p class="empty">The sessions cannot be listed: {sessions.error.value.message}</p>
      )}
      {list && (
        <Table
          label="Sessions"
          columns={[...COLUMNS, end]}
          rows={[...groupBy(list.sessions, ({ principal }) => principal)]}
          keyOf={([principal]) => principal}
          order={{ column: 0, isDown: false }}
        >
          <p>No authenticated client is connected.</p>
        </Table>
      )}
      {list && list.count > list.sessions.length && (
        <p class="empty">
          The list covers {count(list.sessions.length)} of {count(list.count)} connections.
        </p>
      )}
      {list && list.unreachableNodeIds.length > 0 && (
        <p class="empty">Node {list.unreachableNodeIds.join(', ')} did not respond.</p>
      )}
      {ending !== undefined && <EndDialog chosen={ending} close={() => setEnding(undefined)} />}
    </section>
  );
}

function EndDialog({ chosen, close }: { readonly chosen: string; readonly close: () => void }) {
  const [principal, setPrincipal] = useState(chosen);
  const end = async () => {
    await admin().endSessions(principal);
    notify(`Ended the sessions of ${principal}`);
    void sessions.refresh();
    close();
  };
  return (
    <Dialog title="End sessions" close={close}>
      <Form submit={end} action="End sessions" isDanger isReady={principal !== ''}>
        <p>
          This closes the principal's connections, and revokes its console sessions and the tokens issued so
          far. A client with a valid password, a certificate or a new token can connect again.
        </p>
        <Field label="Principal" hint="User:alice or User@staff:alice, whether or not it is connected">
          <input
            autofocus
            value={principal}
            onInput={({ currentTarget }) => setPrincipal(currentTarget.value)}
          />
        </Field>
      </Form>
    </Dialog>
  );
}

const distinct =
  (textOf: (session: SessionListing) => string) =>
  ([, own]: Row) => <LongName name={[...new Set(own.map(textOf))].filter(Boolean).sort().join(', ')} />;
const withOldPassword = ([, own]: Row) => own.filter(({ hasOldPassword }) => hasOldPassword).length;

const COLUMNS: readonly Column<Row>[] = [
  {
    title: 'Principal',
    width: 2,
    by: ([principal]) => principal,
    cell: ([principal]) => <LongName name={principal} />,
  },
  { title: 'Client ids', width: 2, isExtra: true, cell: distinct(({ clientId }) => clientId ?? '') },
  { title: 'Hosts', width: 2, isExtra: true, cell: distinct(({ address }) => address.replace(/:\d+$/, '')) },
  { title: 'Connections', isNumber: true, by: ([, own]) => own.length, cell: ([, own]) => count(own.length) },
  {
    title: 'Old password',
    isNumber: true,
    isExtra: true,
    by: withOldPassword,
    cell: (row) => count(withOldPassword(row)),
  },
];
