import type { VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { ConsumerRecord } from '../../client/index.ts';
import type { SchemaVersion } from '../../schemas/serdes/registry-client.ts';
import type { Decoded } from '../../schemas/serdes/typed.ts';
import type { SchemaId } from '../../schemas/serdes/wire-format.ts';
import { useFeeds } from '../feed.ts';
import { mayWriteToSomeTopic, onSomeTopic } from '../permissions.ts';
import { linkTo } from '../route.ts';
import { LANGUAGES, schemas } from '../schemas/schemas.ts';
import { bytes, count, time } from '../text/format.ts';
import { Dialog } from '../ui/dialog.tsx';
import { Failure } from '../ui/failure.tsx';
import { Icon } from '../ui/icons.tsx';
import { copy } from '../ui/notice.tsx';
import { decode, FORMATS, type Format, hexRows } from './decode.ts';
import { save } from './download.tsx';
import { Marked, MatchList } from './marked.tsx';
import { matchesIn } from './matches.ts';
import { prettyJson } from './pretty-json.ts';
import { ProduceDialog } from './produce-dialog.tsx';
import { readOne } from './record-reader.ts';
import { SearchedRecord } from './row.ts';
import { decodePart, type Part, subjectOf } from './schema-values.ts';
import type { Term } from './search-expression.ts';

type Fetched = ConsumerRecord<Uint8Array, Uint8Array>;

interface Props {
  readonly position: { readonly topic: string; readonly partition: number; readonly offset: number };
  /** True if the user is authorized to write to the record's topic. */
  readonly mayWrite: boolean;
  /** The search terms to mark. */
  readonly terms?: readonly Term[];
  readonly close: () => void;
}

/** Shows one complete record. The dialog fetches the record itself, so its URL can be shared. */
export function RecordDialog({ position, mayWrite, terms = [], close }: Props) {
  const { topic, partition, offset } = position;
  const [found, setFound] = useState<{ readonly record: Fetched | undefined }>();
  const [error, setError] = useState<unknown>(undefined);
  const [isAgain, setAgain] = useState(false);
  useEffect(() => {
    readOne(position).then((record) => setFound({ record }), setError);
  }, []);
  const matches = useMemo(
    () => (found?.record ? matchesIn(new SearchedRecord(found.record), terms) : []),
    [found, terms],
  );
  if (isAgain && found?.record) return <ProduceDialog topic={topic} like={found.record} close={close} />;
  const again = (
    <button type="button" onClick={() => setAgain(true)}>
      <Icon name="send" />
      Send again…
    </button>
  );
  return (
    <Dialog title={`${topic}, partition ${partition}, offset ${count(offset)}`} close={close} isWide>
      <div class="record">
        {error !== undefined && <Failure error={error} />}
        {!found && error === undefined && <p class="waiting">Reading…</p>}
        {found && !found.record && (
          <p class="empty">This record no longer exists: it was deleted or compacted away.</p>
        )}
        {found?.record && (
          <>
            <p class="facts">
              {time(found.record.timestamp)} · {bytes(found.record.value?.length ?? 0)}
            </p>
            {matches.length > 0 && (
              <section>
                <h3>Search matches</h3>
                <MatchList matches={matches} />
              </section>
            )}
            <Content record={found.record} part="key" terms={terms} />
            <Content record={found.record} part="value" terms={terms} />
            {found.record.headers.length > 0 && <Headers headers={found.record.headers} />}
            <footer>
              <button type="button" onClick={() => void copy(location.href, 'the link')}>
                <Icon name="link" />
                Copy link
              </button>
              {mayWrite ? again : <IfWriter>{again}</IfWriter>}
            </footer>
          </>
        )}
      </div>
    </Dialog>
  );
}

/** Renders its children if the user may write to any topic, since a record can be resent to another topic. */
function IfWriter({ children }: { readonly children: VNode }) {
  useFeeds(onSomeTopic);
  return mayWriteToSomeTopic() ? children : null;
}

/**
 * The maximum number of characters shown of a key or value, because rendering more is too slow. The full
 * content can still be downloaded.
 */
const SHOWN_MAX = 200_000;

interface ContentProps {
  readonly record: Fetched;
  readonly part: Part;
  readonly terms: readonly Term[];
}

function Content({ record, part, terms }: ContentProps) {
  const [format, setFormat] = useState<Format>('auto');
  const { topic, [part]: content } = record;
  const title = part === 'key' ? 'Key' : 'Value';
  const decoded = decodePart(record, part, format);
  const problem = decoded.problem && <p class="warning">Not decoded. {decoded.problem}</p>;
  if (content === null || decoded.format === 'empty')
    return (
      <section>
        <h3>{title}</h3>
        <p class="facts">{content === null ? 'null' : 'empty'}</p>
        {problem}
      </section>
    );
  const text =
    decoded.format === 'hex'
      ? hexRows(content.subarray(0, SHOWN_MAX / 4))
      : decoded.value === undefined
        ? decoded.text
        : prettyJson(decoded.text);
  return (
    <section>
      <h3>
        {title}{' '}
        {decoded.schema ? (
          <SchemaName schema={decoded.schema} hint={subjectOf(topic, part)} />
        ) : (
          <small>{decoded.format}</small>
        )}
        <select
          aria-label={`Format of the ${part}`}
          value={format}
          onChange={({ currentTarget }) => setFormat(currentTarget.value as Format)}
        >
          {FORMATS.map((each) => (
            <option key={each}>{each}</option>
          ))}
        </select>
        <button
          type="button"
          class="quiet"
          aria-label={`Copy the ${part}`}
          onClick={() => void copy(text, `the ${part}`)}
        >
          <Icon name="copy" />
        </button>
        <button
          type="button"
          class="quiet"
          aria-label={`Download the ${part}`}
          onClick={() => save(content, `${topic}.bin`, 'application/octet-stream')}
        >
          <Icon name="download" />
        </button>
      </h3>
      {problem}
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: scrollable content must be keyboard accessible */}
      <pre tabIndex={0} dir="auto">
        <Marked text={text.slice(0, SHOWN_MAX)} path={part} terms={terms} />
      </pre>
      {text.length > SHOWN_MAX && (
        <p class="facts">The content is truncated. Download it to see all of it.</p>
      )}
    </section>
  );
}

function Headers({ headers }: { readonly headers: Fetched['headers'] }) {
  return (
    <section>
      <h3>Headers</h3>
      <dl class="headers">
        {headers.map(({ key, value }, at) => (
          // Header keys may repeat, so use the index as the element key.
          <div key={at}>
            <dt>
              <bdi>{key}</bdi>
            </dt>
            <HeaderValue bytes={value} />
          </div>
        ))}
      </dl>
    </section>
  );
}

function HeaderValue({ bytes: value }: { readonly bytes: Uint8Array | null }) {
  const { format, text } = decode(value);
  return (
    <dd>
      {value !== null && <bdi>{text}</bdi>}{' '}
      {format !== 'text' && format !== 'json' && <small>{format}</small>}
    </dd>
  );
}

interface SchemaNameProps {
  readonly schema: Decoded;
  /** The topic's subject, which is preferred if the schema is registered under several subjects. */
  readonly hint: string;
}

/** Shows the type, name and id of a record's schema, with a link to its subject. */
function SchemaName({ schema: { schemaId, schemaType, type }, hint }: SchemaNameProps) {
  const [found, setFound] = useState<Partial<SchemaVersion>>({});
  useEffect(() => {
    // If the lookup fails, the schema id is shown without a link.
    versionOf(schemaId, hint).then(setFound, () => {});
  }, [schemaId]);
  const { subject, version } = found;
  return (
    <small>
      {LANGUAGES[schemaType]} {type.kind === 'record' && type.name} · schema {schemaId}
      {subject && (
        <>
          {' · '}
          <a href={linkTo(['schemas', subject], { version })}>
            {subject}
            {version !== undefined && ` version ${version}`}
          </a>
        </>
      )}
    </small>
  );
}

/**
 * Finds a schema's subject and version. The registry lookup requires a numeric schema id, so a schema
 * identified by a GUID is first looked up under the topic's subject (`hint`) to get that id.
 */
async function versionOf(id: SchemaId, hint: string): Promise<Partial<SchemaVersion>> {
  const registry = await schemas();
  const number = typeof id === 'number' ? id : await registry.idOf(hint, await registry.schema(id));
  return registry.schema(number, undefined, hint);
}
