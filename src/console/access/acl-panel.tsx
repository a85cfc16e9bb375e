import { useEffect, useState } from 'preact/hooks';
import { listAccess, revokeRole } from '../../client/admin/role-changes.ts';
import { type Grant, grantIn, revocationOf } from '../../client/admin/roles.ts';
import type { AclEntry, KafkaError } from '../../client/index.ts';
import { unmatchedAcls } from '../../core/client/admin/sessions.ts';
import { displayQueueName } from '../../queues/client/bullmq/bullmq-names.ts';
import { Feed, useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { may } from '../permissions.ts';
import { admin, theClient } from '../session.ts';
import { count, counted } from '../text/format.ts';
import { Dialog, Form } from '../ui/dialog.tsx';
import { Failure } from '../ui/failure.tsx';
import { Icon } from '../ui/icons.tsx';
import { LongName } from '../ui/long-name.tsx';
import { notify } from '../ui/notice.tsx';
import { SearchBox } from '../ui/search-box.tsx';
import { type Column, natural, Table } from '../ui/table.tsx';
import {
  type AclRow,
  aclRows,
  appliesTo,
  byPrincipal,
  operationsOf,
  principalName,
  searchRows,
} from './acl-rows.ts';
import { NewEntry } from './new-entry.tsx';

const PRINCIPALS_SHOWN_MAX = 200;
/** A list of this many principals or fewer, such as the result of a search, starts expanded. */
const PRINCIPALS_EXPANDED_MAX = 3;

const entries = new Feed(async () => (await listAccess(theClient().internalCluster())).entries, 5_000);

/** Lists and edits all ACL entries by principal, or those that apply to `topic`. */
export function AclPanel({ topic }: { readonly topic?: string }) {
  useFeeds(entries);
  const [isNew, setNew] = useState(false);
  const [removing, setRemoving] = useState<AclRow | undefined>(undefined);
  const { q = '' } = route.value.query;
  const isOff = (entries.error.value as KafkaError | undefined)?.code === 'SECURITY_DISABLED';
  const known = entries.value.value?.filter((entry) => topic === undefined || appliesTo(entry, topic));
  const rows = aclRows(known ?? []);
  const columns = may('alter') ? [...COLUMNS, removeColumn(setRemoving)] : COLUMNS;
  const grant = removing && grantOf(removing);
  const close = () => {
    setNew(false);
    setRemoving(undefined);
    void entries.refresh();
  };
  return (
    <section class="panel">
      <div class="panel-head">
        <h2>Permissions</h2>
        {topic === undefined && !isOff && (
          <SearchBox
            label="Search permissions"
            value={q}
            change={(value) => go(['access'], { q: value }, { replace: true })}
          />
        )}
        {may('alter') && !isOff && (
          <button type="button" class="end" onClick={() => setNew(true)}>
            <Icon name="plus" />
            New entry
          </button>
        )}
      </div>
      {entries.error.value && !isOff && <Failure error={entries.error.value} />}
      {topic === undefined && entries.value.value && <UnmatchedAcls entries={entries.value.value} />}
      {isOff && (
        <div class="empty">
          <p>Authorization is disabled, so all operations are allowed.</p>
          <p>To enforce ACLs, set security.acls in the config of each node.</p>
        </div>
      )}
      {known?.length === 0 && (
        <div class="empty">
          <p>
            {topic === undefined
              ? 'The access control list is empty.'
              : 'No ACL entry applies to this topic.'}
          </p>
          <p>Only super users have access, unless security.allowEveryoneIfNoAclFound is set.</p>
        </div>
      )}
      {rows.length > 0 &&
        (topic === undefined ? (
          <Principals rows={searchRows(rows, q)} columns={columns} />
        ) : (
          <Table label="Permissions" columns={[PRINCIPAL, ...columns]} rows={rows} keyOf={({ key }) => key} />
        ))}
      {isNew && <NewEntry topic={topic ?? ''} close={close} />}
      {removing && !grant && <RemoveDialog row={removing} close={close} />}
      {removing && grant && <RevokeDialog principal={removing.principal} grant={grant} close={close} />}
    </section>
  );
}

interface RowsProps {
  readonly rows: readonly AclRow[];
  readonly columns: readonly Column<AclRow>[];
}

function Principals({ rows, columns }: RowsProps) {
  const groups = [...byPrincipal(rows)].sort(([a], [b]) => natural.compare(a, b));
  const hidden = groups.length - PRINCIPALS_SHOWN_MAX;
  return (
    <>
      {groups.slice(0, PRINCIPALS_SHOWN_MAX).map(([principal, own]) => (
        <Principal
          key={principal}
          name={principalName(principal)}
          rows={own}
          columns={columns}
          startsOpen={groups.length <= PRINCIPALS_EXPANDED_MAX}
        />
      ))}
      {groups.length === 0 && <p class="empty">No permissions match the search.</p>}
      {hidden > 0 && <p class="empty">Search to find the other {counted(hidden, 'principal')}.</p>}
    </>
  );
}

function Principal({
  name,
  rows,
  columns,
  startsOpen,
}: RowsProps & { readonly name: string; readonly startsOpen: boolean }) {
  const [chosen, choose] = useState<boolean | undefined>(undefined);
  const isOpen = chosen ?? startsOpen;
  const ofType = (wanted: AclRow['type']) => rows.filter(({ type }) => type === wanted);
  const [allowed, denied] = [ofType('allow').length, ofType('deny').length];
  return (
    <details
      class="principal"
      open={isOpen}
      onToggle={({ currentTarget: { open } }) => open !== isOpen && choose(open)}
    >
      <summary>
        <b>{name}</b>
        {ofType('role').map(({ key, resource }) => (
          <span key={key} class="tag">
            {resource}
          </span>
        ))}
        {allowed > 0 && <span>{counted(allowed, 'resource')} allowed</span>}
        {denied > 0 && <span class="bad">{count(denied)} denied</span>}
      </summary>
      {isOpen && (
        <Table
          label={`Permissions of ${name}`}
          columns={columns}
          rows={rows}
          keyOf={({ key }) => key}
          order={{ column: 0, isDown: false }}
        />
      )}
    </details>
  );
}

/** Removes some or all operations of a row. */
function RemoveDialog({ row, close }: { readonly row: AclRow; readonly close: () => void }) {
  const [chosen, choose] = useState(row.entries);
  const toggle = (entry: AclEntry) =>
    choose(chosen.includes(entry) ? chosen.filter((each) => each !== entry) : [...chosen, entry]);
  const remove = async () => {
    // A filter without `keys` would also remove entries that differ only in their key pattern.
    const hasKeyPatterns = entries.value.value?.some(({ keys }) => keys);
    for (const entry of chosen) await admin().deleteAcls(hasKeyPatterns ? { keys: '', ...entry } : entry);
    notify(chosen.length > 1 ? `Removed ${chosen.length} entries` : 'Removed the entry');
    close();
  };
  return (
    <Dialog title={`Remove entries of ${principalName(row.principal)}`} close={close}>
      <Form submit={remove} action="Remove" isDanger isReady={chosen.length > 0}>
        {row.entries.map((entry) => (
          <label key={entry.operation} class="check">
            <input type="checkbox" checked={chosen.includes(entry)} onChange={() => toggle(entry)} />
            {entry.permission} {entry.operation} on {row.resource}
          </label>
        ))}
      </Form>
    </Dialog>
  );
}

const grantOf = ({ type, entries: [record] }: AclRow): Grant | undefined =>
  type === 'role' && record ? grantIn(record) : undefined;

interface RevokeProps {
  readonly principal: string;
  readonly grant: Grant;
  readonly close: () => void;
}

/** Revokes a role as `odradek acls revoke` does. */
function RevokeDialog({ principal, grant: { role, name }, close }: RevokeProps) {
  const own = entries.value.value?.filter((entry) => entry.principal === principal) ?? [];
  const { removed, kept } = revocationOf(own, role, name);
  const revoke = async () => {
    await revokeRole(theClient().internalCluster(), principal, { role, name });
    notify(`Revoked the role ${role} ${displayQueueName(name)}`);
    close();
  };
  return (
    <Dialog title={`Revoke a role of ${principalName(principal)}`} close={close}>
      <Form submit={revoke} action="Revoke" isDanger>
        <p>
          Revoking the role {role} {displayQueueName(name)}, with all its options, removes{' '}
          {counted(removed.length, 'entry', 'entries')}.
          {kept.length > 0 && ` It keeps ${counted(kept.length, 'entry', 'entries')} for other roles.`}
        </p>
      </Form>
    </Dialog>
  );
}

const PRINCIPAL: Column<AclRow> = {
  title: 'Principal',
  width: 2,
  narrowWidth: 1.5,
  by: ({ principal }) => principal,
  cell: ({ principal }) => principalName(principal),
};

const TYPE_CLASS = { allow: 'good', deny: 'bad', role: '' };

const COLUMNS: readonly Column<AclRow>[] = [
  {
    title: 'Resource',
    width: 3,
    by: ({ resource }) => resource,
    cell: ({ resource }) => <LongName name={resource} />,
  },
  { title: 'Type', by: ({ type }) => type, cell: ({ type }) => <span class={TYPE_CLASS[type]}>{type}</span> },
  {
    title: 'Operations',
    width: 3,
    by: operationsOf,
    cell: (row) => <span class="operations">{operationsOf(row)}</span>,
  },
  { title: 'Host', isExtra: true, cell: ({ host }) => (host === '*' ? 'any' : host) },
];

const removeColumn = (choose: (row: AclRow) => void): Column<AclRow> => ({
  title: 'Remove',
  isNumber: true,
  // The entries of a role from a newer release are unknown, so it cannot be revoked here.
  cell: (row) =>
    (row.type !== 'role' || grantOf(row)) && (
      <button
        type="button"
        class="quiet small"
        aria-label={
          row.type === 'role'
            ? `Revoke the role ${row.resource} of ${row.principal}`
            : `Remove the entries of ${row.principal} on ${row.resource}`
        }
        onClick={() => choose(row)}
      >
        <Icon name="close" />
      </button>
    ),
});

const WARNINGS_MAX = 10;

/** Warns of the entries that no caller can match. */
function UnmatchedAcls({ entries }: { readonly entries: readonly AclEntry[] }) {
  const [warnings, setWarnings] = useState<readonly string[]>([]);
  useEffect(() => {
    const acls = aclRows(entries).flatMap((row) => (row.type === 'role' ? [] : row.entries));
    // The nodes of earlier releases cannot be asked.
    unmatchedAcls(theClient().internalCluster(), acls).then(setWarnings, () => {});
  }, [entries]);
  if (warnings.length === 0) return null;
  return (
    <div class="problems">
      <div class="warning" role="status">
        <b>Some entries have no effect</b>
        {warnings.slice(0, WARNINGS_MAX).map((warning) => (
          <p key={warning}>{warning}</p>
        ))}
        {warnings.length > WARNINGS_MAX && <p>To see all, run: odradek acls list</p>}
      </div>
    </div>
  );
}
