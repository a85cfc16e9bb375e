import { useEffect, useId, useMemo, useState } from 'preact/hooks';
import type { SchemaVersion } from '../../schemas/serdes/registry-client.ts';
import { useFeeds } from '../feed.ts';
import { topics } from '../feeds.ts';
import { LANGUAGES, schemas, subjectNames } from '../schemas/schemas.ts';
import { admin, theClient } from '../session.ts';
import { count } from '../text/format.ts';
import { Dialog, Field, Form } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';
import { draftOf, encodePart, isUnchanged, type PartDraft } from './draft.ts';
import { headersIn, headersText, type Kind } from './produced.ts';
import { hasSubject, PARTS, type Part, type RecordBytes, subjectOf } from './schema-values.ts';

interface Props {
  readonly topic: string;
  readonly close: () => void;
  /** An existing record that prefills the form, if the user chose to resend it. */
  readonly like?: RecordBytes;
}

const TITLES: Readonly<Record<Kind, string>> = {
  same: "JSON, in the record's schema",
  schema: "JSON, in the topic's latest schema",
  text: 'Text or JSON',
  hex: 'Hex',
  null: 'Null (a tombstone)',
};
const LABELS = { key: 'Key', value: 'Value' } as const;
const DELIVERY_TIMEOUT_MS = 15_000;

export function ProduceDialog({ topic: from, close, like }: Props) {
  const [topic, setTopic] = useState(from);
  const editors = { key: useEditor('key', topic, like), value: useEditor('value', topic, like) };
  const [headers, setHeaders] = useState(headersText(like?.headers ?? []));
  const [partition, setPartition] = useState('');
  // Disable sending until the schema registry's subjects have loaded. Before then, the dialog does not know
  // whether the topic has a schema, and could send a record without encoding it.
  const [isReady, setReady] = useState(false);
  useEffect(() => void subjectNames.refresh().then(() => setReady(true)), []);
  const send = async () => {
    // Check that the topic exists, so that a typo does not auto-create a new one.
    if (topic !== from) await admin().describeTopics([topic]);
    const record: { -readonly [Name in keyof RecordBytes]: RecordBytes[Name] } = {
      topic,
      key: like?.key ?? null,
      value: like?.value ?? null,
      headers: headersIn(headers),
    };
    for (const part of PARTS) {
      const { draft, original } = editors[part];
      if (isUnchanged(draft, original)) continue;
      const encoded = await encodePart(draft, part, record, like).catch((cause: Error) => {
        throw new Error(`${LABELS[part]}: ${cause.message}`, { cause });
      });
      record[part] = encoded.bytes;
      record.headers = encoded.headers;
    }
    await using producer = theClient().producer({ lingerMs: 0, deliveryTimeoutMs: DELIVERY_TIMEOUT_MS });
    const sent = await producer.send({
      ...record,
      ...(partition !== '' && { partition: Number(partition) }),
    });
    const where = topic === from ? '' : ` of ${topic}`;
    notify(`Written to partition ${sent.partition}${where} at offset ${count(sent.offset)}`);
    close();
  };
  const { key, value } = editors;
  const failure = subjectNames.error.value;
  return (
    <Dialog title={like ? 'Send again' : `Produce to ${topic}`} close={close} isWide>
      <Form submit={send} action="Send" isReady={isReady}>
        {like && <p>Fields that you do not edit are sent with their original bytes.</p>}
        {failure && !like && (
          <p class="warning">Could not check whether the topic has a schema: {failure.message}</p>
        )}
        <div class="fields">
          {like && <TopicField value={topic} change={setTopic} />}
          <KindFields editor={key} />
          <Field label="Key" hint="Leave empty for a null key">
            <input
              spellcheck={false}
              value={key.draft.text}
              onInput={({ currentTarget }) => key.change({ text: currentTarget.value })}
            />
          </Field>
          <Field label="Partition" hint="Leave empty to partition by key">
            <input
              type="number"
              min={0}
              value={partition}
              onInput={({ currentTarget }) => setPartition(currentTarget.value)}
            />
          </Field>
        </div>
        <Warning editor={key} />
        <div class="fields">
          <KindFields editor={value} />
        </div>
        {value.draft.kind !== 'null' && (
          <Field
            label="Value"
            hint={
              value.draft.text.includes('\r')
                ? 'Editing it turns carriage returns into line feeds'
                : undefined
            }
          >
            <textarea
              rows={7}
              autofocus
              spellcheck={false}
              value={value.draft.text}
              onInput={({ currentTarget }) => value.change({ text: currentTarget.value })}
            />
          </Field>
        )}
        <Warning editor={value} />
        <Field
          label="Headers"
          hint={'One per line: name: text, or name (hex): 00ff, or name (json): "two\\nlines"'}
        >
          <textarea
            rows={Math.min(6, Math.max(2, like?.headers.length ?? 0))}
            spellcheck={false}
            value={headers}
            onInput={({ currentTarget }) => setHeaders(currentTarget.value)}
          />
        </Field>
      </Form>
    </Dialog>
  );
}

interface Editor {
  readonly part: Part;
  readonly draft: PartDraft;
  readonly original: PartDraft | undefined;
  /** The registry subject for the topic's keys or values, or undefined if that subject does not exist. */
  readonly subject: string | undefined;
  change(edit: Partial<PartDraft>): void;
}

/** Holds the editor state of a key or value. A new record defaults to the topic's schema, if there is one. */
function useEditor(part: Part, topic: string, like: RecordBytes | undefined): Editor {
  const original = useMemo(() => like && draftOf(like, part), [like]);
  const [edits, setEdits] = useState<Partial<PartDraft>>({});
  const subject = hasSubject(topic, part) ? subjectOf(topic, part) : undefined;
  const initial: PartDraft = original ?? { kind: subject ? 'schema' : 'text', text: '', message: '' };
  const change = (edit: Partial<PartDraft>) => setEdits((before) => ({ ...before, ...edit }));
  return { part, draft: { ...initial, ...edits }, original, subject, change };
}

function KindFields({ editor: { part, draft, original, subject, change } }: { readonly editor: Editor }) {
  const [latest, setLatest] = useState<SchemaVersion>();
  useEffect(() => {
    // Ignore a failure to load the latest schema. The error is reported when the record is sent.
    if (subject)
      void schemas()
        .then((registry) => registry.version(subject))
        .then(setLatest, () => {});
  }, [subject]);
  const used = draft.kind === 'schema' && latest?.subject === subject ? latest : undefined;
  const kinds = (Object.keys(TITLES) as Kind[]).filter(
    (kind) => (kind !== 'same' || original?.kind === 'same') && (kind !== 'null' || part === 'value'),
  );
  return (
    <>
      <Field
        label={`${LABELS[part]} format`}
        hint={used && `${LANGUAGES[used.schemaType ?? 'AVRO']}, ${used.subject} version ${used.version}`}
      >
        <select
          value={draft.kind}
          onChange={({ currentTarget }) => change({ kind: currentTarget.value as Kind })}
        >
          {kinds.map((kind) => (
            <option key={kind} value={kind}>
              {TITLES[kind]}
            </option>
          ))}
        </select>
      </Field>
      {used?.schemaType === 'PROTOBUF' && (
        <Field
          label={`Message type of the ${part}`}
          hint="Full name; defaults to the first message in the schema"
        >
          <input
            spellcheck={false}
            value={draft.message}
            onInput={({ currentTarget }) => change({ message: currentTarget.value })}
          />
        </Field>
      )}
    </>
  );
}

function Warning({ editor: { part, draft, subject } }: { readonly editor: Editor }) {
  if (!subject || draft.kind !== 'text' || (part === 'key' && draft.text === '')) return null;
  return (
    <p class="warning">
      Consumers that use the schema of {subject} cannot read a {part} in plain text.
    </p>
  );
}

function TopicField({ value, change }: { readonly value: string; readonly change: (value: string) => void }) {
  useFeeds(topics);
  const listId = useId();
  const similar = (topics.value.value ?? [])
    .filter(({ name }) => name.includes(value))
    .slice(0, SUGGESTIONS_MAX);
  return (
    <>
      <Field label="Topic">
        <input
          required
          list={listId}
          value={value}
          onInput={({ currentTarget }) => change(currentTarget.value)}
        />
      </Field>
      <datalist id={listId}>
        {similar.map(({ name }) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </>
  );
}

const SUGGESTIONS_MAX = 50;
