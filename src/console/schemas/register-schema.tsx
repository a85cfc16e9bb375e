import { useState } from 'preact/hooks';
import type { SchemaText } from '../../schema/registry-client.ts';
import { Dialog, Field, Form } from '../ui/dialog.tsx';
import { tell } from '../ui/notice.tsx';
import { schemas, subjects } from './schemas.ts';
import { schemaLines } from './side-by-side.ts';

interface Props {
  readonly close: () => void;
  readonly subject?: string;
  /** The schema to begin with. */
  readonly like?: SchemaText;
}

const TYPES = ['AVRO', 'JSON', 'PROTOBUF'] as const;

/** Checks a schema against the versions before it, and registers it only once it fits. */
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
    // A new subject has nothing that a schema could break.
    const registry = await schemas();
    const isKnown = (await registry.subjects()).includes(subject);
    const problems = isKnown ? await registry.check(subject, schema) : [];
    if (problems.length > 0)
      throw new Error(`Readers or writers of other versions would fail: ${problems.join(' ')}`);
    setChecked(text);
  };
  const register = async () => {
    const id = await (await schemas()).register(subject, schema);
    await subjects.refresh();
    tell(`Registered ${subject} with id ${id}`);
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
          <Field label="Language">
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
        {isChecked && <p class="good">It is compatible.</p>}
      </Form>
    </Dialog>
  );
}
