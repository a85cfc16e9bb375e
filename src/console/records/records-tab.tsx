import { useEffect, useMemo, useState } from 'preact/hooks';
import { useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { linkTo } from '../route.ts';
import { subjectNames } from '../schemas/schemas.ts';
import { bytes, count, shortCount } from '../text/format.ts';
import type { TabProps } from '../topics/tab-props.ts';
import { Failure } from '../ui/failure.tsx';
import { Icon } from '../ui/icons.tsx';
import { SearchBox } from '../ui/search-box.tsx';
import { SettledInput } from '../ui/settled-input.tsx';
import { Table } from '../ui/table.tsx';
import { FORMATS } from './decode.ts';
import { Download } from './download.tsx';
import { ProduceDialog } from './produce-dialog.tsx';
import { recordColumns } from './record-columns.tsx';
import { RecordDialog } from './record-dialog.tsx';
import { RecordReader } from './record-reader.ts';
import { searchFor } from './search-expression.ts';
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
  const { from = 'live', n, partition, q = '', as = 'auto', record } = query;
  const start = STARTS.find((each) => each === from) ?? 'live';
  const format = FORMATS.find((each) => each === as) ?? 'auto';
  const [isProducing, setProducing] = useState(false);
  const [typed, setTyped] = useState(q);
  const change = (to: Readonly<Record<string, string | number | undefined>>) =>
    go(['topics', topic.name, 'records'], { ...query, ...to }, { replace: true });
  useEffect(() => {
    const timer = setTimeout(() => typed !== q && change({ q: typed }), TYPING_MS);
    return () => clearTimeout(timer);
  }, [typed]);

  const number = numberIn(n);
  const reader = useMemo(() => {
    const numbers = topic.partitions.map((each) => each.partition);
    const chosen = numbers.filter((each) => partition === undefined || each === Number(partition));
    const partitions = chosen.map((each) => ({ topic: topic.name, partition: each }));
    return new RecordReader({ partitions, matches: searchFor(q), ...readingFrom(start, number) });
  }, [topic.name, topic.partitions.length, start, number, partition, q]);
  useEffect(() => () => reader.stop(), [reader]);
  const columns = useMemo(() => recordColumns(format), [format]);
  useFeeds(subjectNames);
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
      <Status reader={reader} topic={topic.name} />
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
        <Nothing reader={reader} isSearch={q !== ''} all={() => change({ from: 'earliest', n: '' })} />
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
          mayWrite={may('write')}
          position={{ topic: topic.name, partition: shownPartition, offset: shownOffset }}
          close={() => change({ record: undefined })}
        />
      )}
      {isProducing && <ProduceDialog topic={topic.name} close={() => setProducing(false)} />}
    </section>
  );
}

const STATES = {
  reading: 'Reading',
  paused: 'Paused',
  following: 'Waiting for new records',
  done: 'Reached the end',
  stopped: 'Stopped',
} as const;

/** Shows the read progress, with the stop and download controls. */
function Status({ reader, topic }: { readonly reader: RecordReader; readonly topic: string }) {
  const { state, read, bytes: size, share, perSecond } = reader.progress.value;
  const isActive = state === 'reading' || state === 'following';
  const found = reader.rows.value.length;
  const parts = [`${count(read)} read`, bytes(size), `${count(found)} shown`];
  return (
    <div class="reading">
      {state === 'reading' && <progress value={share} aria-label="Progress" />}
      <span role="status">{STATES[state]}</span>
      <small>{[...parts, ...(state === 'reading' ? [`${shortCount(perSecond)}/s`] : [])].join(' · ')}</small>
      {isActive && (
        <button type="button" class="quiet" onClick={() => reader.stop()}>
          <Icon name="stop" />
          Stop
        </button>
      )}
      <Download rows={reader.rows} topic={topic} />
    </div>
  );
}

interface NothingProps {
  readonly reader: RecordReader;
  readonly isSearch: boolean;
  readonly all: () => void;
}

function Nothing({ reader, isSearch, all }: NothingProps) {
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
  return (
    <>
      <p>There are no records here yet.</p>
      <p>New records appear automatically. Write one with the Produce button or from a client.</p>
    </>
  );
}
