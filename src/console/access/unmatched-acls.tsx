import { useEffect, useState } from 'preact/hooks';
import { unmatchedAcls } from '../../client/admin/sessions.ts';
import type { AclEntry } from '../../client/index.ts';
import { theClient } from '../session.ts';
import { aclRows } from './acl-rows.ts';

const SHOWN_MAX = 10;

/** Warns of the entries that no caller can match. */
export function UnmatchedAcls({ entries }: { readonly entries: readonly AclEntry[] }) {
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
        {warnings.slice(0, SHOWN_MAX).map((warning) => (
          <p key={warning}>{warning}</p>
        ))}
        {warnings.length > SHOWN_MAX && <p>To see all, run: odradek acls list</p>}
      </div>
    </div>
  );
}
