import { useState } from 'preact/hooks';
import type { GroupDescription } from '../../client/index.ts';
import { go } from '../navigation.ts';
import { admin } from '../session.ts';
import { Dialog, Form, TypedName } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';
import { groups } from './group-feed.ts';

interface Props {
  readonly group: GroupDescription;
  readonly close: () => void;
}

export function DeleteGroup({ group: { groupId }, close }: Props) {
  const [typed, setTyped] = useState('');
  const remove = async () => {
    await admin().deleteGroups([groupId]);
    await groups.refresh();
    notify(`Deleted ${groupId}`);
    go(['groups'], {}, { replace: true });
  };
  return (
    <Dialog title={`Delete ${groupId}`} close={close}>
      <Form submit={remove} action="Delete permanently" isDanger isReady={typed === groupId}>
        <p>
          This also deletes the committed offsets. Consumers that join later use their offset reset policy.
        </p>
        <TypedName name={groupId} value={typed} change={setTyped} />
      </Form>
    </Dialog>
  );
}
