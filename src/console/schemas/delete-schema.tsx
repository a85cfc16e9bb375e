import { useState } from 'preact/hooks';
import type { SchemaRegistryError } from '../../schemas/serdes/registry-client.ts';
import { go } from '../navigation.ts';
import { Dialog, Field, Form, TypedName } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';
import { schemas, subjects } from './schemas.ts';

interface Props {
  readonly subject: string;
  /** The version that the page shows. */
  readonly version: number;
  readonly isOnlyVersion: boolean;
  readonly close: () => void;
}

/** The registry's error codes for a subject and a version that are already soft-deleted. */
const ALREADY_DELETED = [40404, 40406];

/** Deletes one version of a subject, or all of them. */
export function DeleteSchema({ subject, version: shown, isOnlyVersion, close }: Props) {
  // The target must not change if a new version is registered while the dialog is open.
  const [version] = useState(shown);
  const [scope, setScope] = useState('version');
  const [mode, setMode] = useState('soft');
  const [typed, setTyped] = useState('');
  const [isAll, isPermanent] = [scope === 'all', mode === 'permanent'];
  const remove = async () => {
    const registry = await schemas();
    const target = isAll ? {} : { version };
    // A permanent delete requires a soft delete, which an earlier attempt may have completed.
    await registry.delete(subject, target).catch((error: SchemaRegistryError) => {
      if (!ALREADY_DELETED.includes(error.errorCode)) throw error;
    });
    if (isPermanent) await registry.delete(subject, { ...target, permanent: true });
    await subjects.refresh();
    notify(isAll ? `Deleted ${subject}` : `Deleted version ${version} of ${subject}`);
    if (isAll || isOnlyVersion) go(['schemas'], {}, { replace: true });
    else close();
  };
  return (
    <Dialog title={`Delete from ${subject}`} close={close}>
      <Form
        submit={remove}
        action={isPermanent ? 'Delete permanently' : 'Delete'}
        isDanger
        isReady={typed === subject}
      >
        <div class="fields">
          <Field label="Versions">
            <select value={scope} onChange={({ currentTarget }) => setScope(currentTarget.value)}>
              <option value="version">Version {version}</option>
              <option value="all">All versions</option>
            </select>
          </Field>
          <Field label="Mode">
            <select value={mode} onChange={({ currentTarget }) => setMode(currentTarget.value)}>
              <option value="soft">Soft delete</option>
              <option value="permanent">Permanent delete</option>
            </select>
          </Field>
        </div>
        <p class={isPermanent ? 'bad' : ''}>
          {isPermanent
            ? 'Records that use a deleted schema can no longer be decoded, unless another subject has the same schema. This cannot be undone.'
            : 'The schema ids stay valid, so existing records can still be decoded.'}
        </p>
        <TypedName name={subject} value={typed} change={setTyped} />
      </Form>
    </Dialog>
  );
}
