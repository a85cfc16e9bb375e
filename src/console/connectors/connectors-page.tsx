import { useEffect } from 'preact/hooks';
import type { Connector } from '../../connectors/runtime/list/connector.ts';
import { listConnectors } from '../../connectors/runtime/list/list.ts';
import { Feed, useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { linkTo } from '../route.ts';
import { theClient } from '../session.ts';
import { bytes, count, counted, time } from '../text/format.ts';
import { Failure } from '../ui/failure.tsx';
import { copy } from '../ui/notice.tsx';
import { SearchBox } from '../ui/search-box.tsx';
import { type Column, Table } from '../ui/table.tsx';

const POLL_MS_MIN = 3_000;
/** The pause after a poll, as a multiple of its duration. It limits the load on a cluster with many groups. */
const PAUSE_FACTOR = 20;
const POLL_MS_MAX = 60_000;
const PROBLEMS_MAX = 200;

const connectors = new Feed(
  async () => {
    const startMs = performance.now();
    const name = route.peek().query.q ?? '';
    const list = await listConnectors(theClient(), { name, nowMs: Date.now });
    return { ...list, name, tookMs: performance.now() - startMs };
  },
  (last) => Math.min(Math.max(POLL_MS_MIN, PAUSE_FACTOR * (last?.tookMs ?? 0)), POLL_MS_MAX),
);

/** The time without typing after which a search is sent to the cluster. */
const SEARCH_DELAY_MS = 400;

export function ConnectorsPage() {
  useFeeds(connectors);
  const { q = '' } = route.value.query;
  const known = connectors.value.value;
  useEffect(() => {
    if (!known || known.name === q) return;
    const timer = setTimeout(() => void connectors.refresh(), SEARCH_DELAY_MS);
    return () => clearTimeout(timer);
  }, [q, known?.name]);
  const rows = known?.connectors.filter(({ name }) => name.includes(q)) ?? [];
  return (
    <>
      <header class="page-head">
        <h1>Connectors</h1>
        <SearchBox
          label="Search connectors"
          value={q}
          change={(value) => go(['connectors'], { q: value }, { replace: true })}
        />
      </header>
      {connectors.error.value && <Failure error={connectors.error.value} />}
      {known ? (
        <section class="panel">
          <Table
            label="Connectors"
            columns={COLUMNS}
            rows={rows}
            keyOf={({ kind, name }) => `${kind} ${name}`}
            linkOf={linkOf}
          >
            <p>{q ? 'No connectors match the search.' : 'No sources, sinks or mirrors were found.'}</p>
          </Table>
        </section>
      ) : (
        !connectors.error.value && <p class="waiting">Loading…</p>
      )}
      {known?.notes.map((note) => (
        <p key={note} class="verdict neutral">
          {note}
        </p>
      ))}
      <Problems connectors={rows} />
    </>
  );
}

function linkOf({ kind, name }: Connector): string {
  if (kind === 'source') return linkTo(['topics', `${name}.source-state`]);
  return kind === 'sink' ? linkTo(['groups', name]) : linkTo(['connectors'], { q: name });
}

const STATE_CLASS: Readonly<Record<Connector['state'], string>> = {
  running: 'good',
  stopped: 'warning',
  failed: 'bad',
  down: 'bad',
  promoted: '',
  unknown: '',
};

const COLUMNS: readonly Column<Connector>[] = [
  { title: 'Name', width: 2.2, by: ({ name }) => name, cell: ({ name }) => name },
  { title: 'Kind', isExtra: true, by: ({ kind }) => kind, cell: ({ kind }) => kind },
  {
    title: 'State',
    narrowWidth: 1.7,
    by: ({ state }) => state,
    cell: ({ state }) => <span class={`tag ${STATE_CLASS[state]}`}>{state}</span>,
  },
  { title: 'Copies', width: 3, isExtra: true, cell: ({ summary }) => summary || '–' },
  {
    title: 'Lag',
    width: 1.4,
    narrowWidth: 2,
    isNumber: true,
    cell: ({ lag, lagUnit }) =>
      lag === null ? '–' : lagUnit === 'bytes' ? bytes(lag) : counted(lag, 'record'),
  },
  {
    title: 'Stale',
    isNumber: true,
    narrowWidth: 1.2,
    by: ({ staleCount }) => staleCount ?? 0,
    cell: ({ staleCount }) =>
      staleCount === null ? '–' : <span class={staleCount > 0 ? 'bad' : ''}>{count(staleCount)}</span>,
  },
];

const hasFailed = (state: Connector['state']): boolean => STATE_CLASS[state] === 'bad';

function Problems({ connectors }: { readonly connectors: readonly Connector[] }) {
  const all = connectors
    .toSorted((a, b) => Number(hasFailed(b.state)) - Number(hasFailed(a.state)))
    .flatMap((connector) => connector.problems.map((problem) => ({ ...connector, ...problem })));
  if (all.length === 0) return null;
  return (
    <ul class="problems connector-problems" aria-label="Problems">
      {all
        .slice(0, PROBLEMS_MAX)
        .map(({ kind, name, state, subject, cause, message, repair, sinceMs }, at) => (
          <li key={at} class={hasFailed(state) ? 'bad' : 'warning'}>
            <b>
              {kind} <bdi>{name}</bdi>
              {subject !== null && (
                <>
                  , <bdi>{subject}</bdi>
                </>
              )}
              : {cause} {sinceMs !== null && <small>since {time(sinceMs).replace(/\.\d+$/, '')}</small>}
            </b>
            <span>{message}</span>
            {repair && <Repair text={repair} />}
          </li>
        ))}
      {all.length > PROBLEMS_MAX && (
        <li>Search for a connector to see the other {count(all.length - PROBLEMS_MAX)}.</li>
      )}
    </ul>
  );
}

/** A repair is a sentence, which indented SQL statements may follow. A long one is truncated, and must not be run. */
function Repair({ text }: { readonly text: string }) {
  const [sentence, ...lines] = text.split('\n    ');
  const sql = lines.join('\n');
  return (
    <>
      <p>{sentence}</p>
      {sql && (
        <div>
          <pre>{sql}</pre>
          {sql.endsWith(';') && (
            <button type="button" class="small" onClick={() => copy(sql, 'the SQL')}>
              Copy
            </button>
          )}
        </div>
      )}
    </>
  );
}
