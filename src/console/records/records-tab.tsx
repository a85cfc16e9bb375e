import type { ComponentChildren } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { TopicDescription } from '../../client/index.ts';
import { acceptLossCommand, isLost } from '../../core/client/admin/health/partition-health.ts';
import { useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { linkTo } from '../route.ts';
import { subjectNames } from '../schemas/schemas.ts';
import { bytes, count, counted, shortCount } from '../text/format.ts';
import type { TabProps } from '../topics/tab-props.ts';
import { Failure } from '../ui/failure.tsx';
import { Icon } from '../ui/icons.tsx';
import { SearchBox } from '../ui/search-box.tsx';
import { SettledInput } from '../ui/settled-input.tsx';
import { Table } from '../ui/table.tsx';
import { ColumnsDialog } from './columns-dialog.tsx';
import { FORMATS } from './decode.ts';
import { Download } from './download.tsx';
import { columnsIn } from './fields.ts';
import { ProduceDialog } from './produce-dialog.tsx';
import { recordColumns } from './record-columns.tsx';
import { RecordDialog } from './record-dialog.tsx';
import { RecordReader } from './record-reader.ts';
import { hasSubject, schemaRecoveries, schemaRetries } from './schema-values.ts';
import { exactKeyIn, searchFor, termsOf } from './search-expression.ts';
import { inputTime, numberIn, readingFrom, STARTS, type Start } from './start.ts';

const TITLES: Readonly<Record<Start, string>> = {
  live: 'Live',
  last: 'Last records',
  earliest: 'From the beginning',
  offset: 'From offset',
  time: 'From time',
};
const FORMAT_TITLES = {
  auto: 'Detect format',
  json: 'JSON',
  text: 'Text',
  msgpack: 'MessagePack',
  hex: 'Hex',
} as const;
/** The debounce delay of the search box. */
const TYPING_MS = 350;

export function RecordsTab({ topic, may }: TabProps) {
  const { query } = route.value;
  const { from = 'live', n, until, partition, fields = '', q = '', as = 'auto', record } = query;
  const start = STARTS.find((each) => each === from) ?? 'live';
  const format = FORMATS.find((each) => each === as) ?? 'auto';
  const [isProducing, setProducing] = useState(false);
  const [isChoosing, setChoosing] = useState(false);
  const [typed, setTyped] = useState(q);
  const change = (to: Readonly<Record<string, string | number | undefined>>) =>
    go(['topics', topic.name, 'records'], { ...route.peek().query, ...to }, { replace: true });
  useEffect(() => {
    const timer = setTimeout(() => typed !== q && change({ q: typed }), TYPING_MS);
    return () => clearTimeout(timer);
  }, [typed]);

  const number = numberIn(n);
  const untilMs = start === 'live' ? undefined : numberIn(until);
  const view = useMemo(() => ({ columns: columnsIn(fields), terms: termsOf(q) }), [fields, q]);
  const chosen = topic.partitions.filter(
    (each) => partition === undefined || each.partition === Number(partition),
  );
  const offline = chosen.filter(({ leader }) => leader === undefined);
  const online = chosen.filter(({ leader }) => leader !== undefined).map((each) => each.partition);
  // The bytes of a key with a schema are not its text.
  const key = hasSubject(topic.name, 'key') ? undefined : exactKeyIn(view.terms);
  const reader = useMemo(() => {
    const partitions = online.map((each) => ({ topic: topic.name, partition: each }));
    return new RecordReader({
      partitions,
      untilMs,
      view,
      matches: searchFor(q),
      key,
      ...readingFrom(start, number),
    });
  }, [topic.name, online.join(), start, number, untilMs, view, key, schemaRecoveries.value]);
  useEffect(() => () => reader.stop(), [reader]);
  const columns = useMemo(() => recordColumns(format, view), [format, view]);
  useFeeds(subjectNames, schemaRetries);
  const [shownPartition, shownOffset] = record?.split('-').map(Number) ?? [];
  return (
    <section class="panel records">
      <div class="panel-head">
        <select
          aria-label="Start position"
          value={start}
          onChange={({ currentTarget: { value } }) =>
            change({ from: value, n: value === 'time' ? Date.now() - 3_600_000 : '' })
          }
        >
          {STARTS.map((each) => (
            <option key={each} value={each}>
              {TITLES[each]}
            </option>
          ))}
        </select>
        {(start === 'last' || start === 'offset') && (
          <SettledInput
            min={0}
            class={'short'}
            type="number"
            label={start === 'last' ? 'Number of records' : 'Offset'}
            value={String(number ?? (start === 'last' ? 100 : 0))}
            change={(value) => change({ n: value })}
          />
        )}
        {start === 'time' && (
          <SettledInput
            type="datetime-local"
            step={1}
            label="Time"
            value={inputTime(number ?? 0)}
            change={(value) => change({ n: new Date(value).getTime() })}
          />
        )}
        <EndTime
          ms={untilMs}
          change={(ms) => change({ until: ms, from: start === 'live' ? 'last' : start })}
        />
        <select
          aria-label="Partition"
          value={partition ?? ''}
          onChange={({ currentTarget }) => change({ partition: currentTarget.value })}
        >
          <option value="">All partitions</option>
          {topic.partitions.map((each) => (
            <option key={each.partition} value={each.partition}>
              Partition {each.partition}
            </option>
          ))}
        </select>
        <select
          aria-label="Format"
          value={format}
          onChange={({ currentTarget }) => change({ as: currentTarget.value })}
        >
          {FORMATS.map((each) => (
            <option key={each} value={each}>
              {FORMAT_TITLES[each]}
            </option>
          ))}
        </select>
        <SearchBox label="Search records" value={typed} change={setTyped} />
        {may('write') && (
          <button type="button" class="main" onClick={() => setProducing(true)}>
            <Icon name="send" />
            Produce
          </button>
        )}
      </div>
      <Status reader={reader} topic={topic.name}>
        <button type="button" class="quiet end" onClick={() => setChoosing(true)}>
          <Icon name="columns" />
          Columns
        </button>
      </Status>
      <OfflineNotice topic={topic.name} offline={offline} />
      {reader.error.value !== undefined && <Failure error={reader.error.value} />}
      <Table
        label="Records"
        columns={columns}
        rows={reader.rows.value}
        keyOf={({ partition, offset }) => `${partition}-${offset}`}
        linkOf={({ partition, offset }) =>
          linkTo(['topics', topic.name, 'records'], { ...query, record: `${partition}-${offset}` })
        }
      >
        <Nothing
          reader={reader}
          isSearch={q !== ''}
          isPartial={start !== 'live' || offline.length > 0}
          all={() => change({ from: 'earliest', n: '' })}
        />
      </Table>
      {reader.progress.value.state === 'paused' && (
        <p class="more">
          <button type="button" onClick={() => reader.more()}>
            Load more
          </button>
        </p>
      )}
      {shownPartition !== undefined && shownOffset !== undefined && (
        <RecordDialog
          key={record}
          terms={view.terms}
          mayWrite={may('write')}
          position={{ topic: topic.name, partition: shownPartition, offset: shownOffset }}
          close={() => change({ record: undefined })}
        />
      )}
      {isChoosing && (
        <ColumnsDialog
          rows={reader.rows.value}
          columns={view.columns}
          change={(paths) => change({ fields: paths.join() })}
          close={() => setChoosing(false)}
        />
      )}
      {isProducing && <ProduceDialog topic={topic.name} close={() => setProducing(false)} />}
    </section>
  );
}

interface EndTimeProps {
  readonly ms: number | undefined;
  readonly change: (ms: number | undefined) => void;
}

function EndTime({ ms, change }: EndTimeProps) {
  // The input shows whole seconds, so the range includes all of its last second.
  const set = (time: number) => change(time - (time % 1_000) + 999);
  if (ms === undefined)
    return (
      <button type="button" onClick={() => set(Date.now())}>
        Set end time
      </button>
    );
  return (
    <span class="until">
      until
      <SettledInput
        type="datetime-local"
        step={1}
        min="1970-01-02T00:00"
        label="End time"
        value={inputTime(ms)}
        change={(value) => set(new Date(value).getTime())}
      />
      <button type="button" class="quiet" aria-label="Remove the end time" onClick={() => change(undefined)}>
        <Icon name="close" />
      </button>
    </span>
  );
}

interface StatusProps {
  readonly reader: RecordReader;
  readonly topic: string;
  readonly children: ComponentChildren;
}

const STATES = {
  reading: 'Reading',
  paused: 'Paused',
  following: 'Waiting for new records',
  done: 'Reached the end',
  stopped: 'Stopped',
} as const;

const KEY_SEARCHES = {
  index: 'Using the key index',
  scan: 'Scanning; key.index.enable=true would look the key up',
} as const;

/** Shows the read progress, with the stop and download controls. */
function Status({ reader, topic, children }: StatusProps) {
  const { state, read, bytes: size, share, perSecond } = reader.progress.value;
  const isActive = state === 'reading' || state === 'following';
  const found = reader.rows.value.length;
  const parts = [`${count(read)} read`, bytes(size), `${count(found)} shown`];
  return (
    <div class="reading">
      {state === 'reading' && <progress value={share} aria-label="Progress" />}
      <span role="status">{STATES[state]}</span>
      <small>{[...parts, ...(state === 'reading' ? [`${shortCount(perSecond)}/s`] : [])].join(' · ')}</small>
      {reader.keySearch.value && <small>{KEY_SEARCHES[reader.keySearch.value]}</small>}
      {isActive && (
        <button type="button" class="quiet" onClick={() => reader.stop()}>
          <Icon name="stop" />
          Stop
        </button>
      )}
      {children}
      <Download rows={reader.rows} topic={topic} />
    </div>
  );
}

interface NothingProps {
  readonly reader: RecordReader;
  readonly isSearch: boolean;
  /** True if the topic may have records outside the range that was read. */
  readonly isPartial: boolean;
  readonly all: () => void;
}

function Nothing({ reader, isSearch, isPartial, all }: NothingProps) {
  const { state } = reader.progress.value;
  if (state === 'reading') return <p>Reading…</p>;
  if (isSearch)
    return (
      <>
        <p>Nothing found so far.</p>
        {state === 'following' && (
          <p>
            <button type="button" onClick={all}>
              Search from the beginning
            </button>
          </p>
        )}
      </>
    );
  if (isPartial) return <p>There are no records to show.</p>;
  return (
    <>
      <p>There are no records here yet.</p>
      <p>New records appear automatically. Write one with the Produce button or from a client.</p>
    </>
  );
}

interface OfflineNoticeProps {
  readonly topic: string;
  readonly offline: TopicDescription['partitions'];
}

const NAMED_MAX = 10;

/** Explains which partitions are missing from the record list, and how to bring them back. */
function OfflineNotice({ topic, offline }: OfflineNoticeProps) {
  if (offline.length === 0) return null;
  const numbers = offline.map(({ partition }) => partition).join(', ');
  const several = offline.length > NAMED_MAX ? counted(offline.length, 'partition') : `Partitions ${numbers}`;
  const holders = [...new Set(offline.flatMap(({ replicas }) => replicas))].sort((a, b) => a - b);
  const lost = offline.map((each) => ({ ...each, topic })).find(isLost);
  return (
    <p class="failure" role="status">
      <b>
        {offline.length === 1
          ? `Partition ${numbers} is offline, so its`
          : `${several} are offline, so their`}{' '}
        records are not shown.
      </b>
      {lost
        ? `The last in-sync replica of partition ${lost.partition} lost its data. To accept the loss, run: ${acceptLossCommand(lost)}`
        : `No in-sync replica is available. Check ${holders.length === 1 ? 'node' : 'nodes'} ${holders.join(', ')}.`}
    </p>
  );
}
