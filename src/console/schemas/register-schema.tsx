import { useState } from 'preact/hooks';
import type { SchemaText } from '../../schemas/serdes/registry-client.ts';
import { Dialog, Field, Form } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';
import { schemas, subjects } from './schemas.ts';
import { schemaLines } from './side-by-side.ts';

interface Props {
  readonly close: () => void;
  readonly subject?: string;
  /** The initial content of the editor. */
  readonly like?: SchemaText;
}

const TYPES = ['AVRO', 'JSON', 'PROTOBUF'] as const;

/** A dialog that checks a schema's compatibility and then registers it. */
export function RegisterSchema({ close, subject: given, like }: Props) {
  const [subject, setSubject] = useState(given ?? '');
  const [type, setType] = useState<NonNullable<SchemaText['schemaType']>>(like?.schemaType ?? 'AVRO');
  const [text, setText] = useState(like ? schemaLines(like) : '');
  const [checked, setChecked] = useState<string | undefined>(undefined);
  const schema: SchemaText = {
    schema: text,
    schemaType: type,
    ...(like?.references && { references: like.references }),
  };
  const isChecked = checked === text;
  const check = async () => {
    // Check compatibility only if the subject exists, because a new subject has no earlier versions to
    // compare with.
    const registry = await schemas();
    const isKnown = (await registry.subjects()).includes(subject);
    const problems = isKnown ? await registry.check(subject, schema) : [];
    if (problems.length > 0)
      throw new Error(`The schema is incompatible with an earlier version: ${problems.join(' ')}`);
    setChecked(text);
  };
  const register = async () => {
    const id = await (await schemas()).register(subject, schema);
    await subjects.refresh();
    notify(`Registered ${subject} with id ${id}`);
    close();
  };
  return (
    <Dialog
      title={given === undefined ? 'Register a schema' : `New version of ${given}`}
      close={close}
      isWide
    >
      <Form
        submit={isChecked ? register : check}
        action={isChecked ? 'Register' : 'Check'}
        isReady={subject !== '' && text !== ''}
      >
        <div class="fields">
          <Field label="Subject" hint="For values of the topic orders: orders-value">
            <input
              autofocus={given === undefined}
              value={subject}
              readOnly={given !== undefined}
              onInput={({ currentTarget }) => setSubject(currentTarget.value)}
            />
          </Field>
          <Field label="Type">
            <select
              value={type}
              onChange={({ currentTarget }) => setType(currentTarget.value as typeof type)}
            >
              {TYPES.map((each) => (
                <option key={each}>{each}</option>
              ))}
            </select>
          </Field>
        </div>
        <Field label="Schema">
          <textarea
            rows={16}
            spellcheck={false}
            value={text}
            onInput={({ currentTarget }) => setText(currentTarget.value)}
          />
        </Field>
        {isChecked && <p class="good">The schema is compatible.</p>}
      </Form>
    </Dialog>
  );
}
