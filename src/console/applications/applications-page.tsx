import { useMemo } from 'preact/hooks';
import { MARKS_TOPIC, parseMark } from '../../app/apply/mark.ts';
import { asError } from '../../core/platform/as-error.ts';
import { Feed, useFeeds } from '../feed.ts';
import { route } from '../navigation.ts';
import { linkTo } from '../route.ts';
import { theClient } from '../session.ts';
import { count, counted } from '../text/format.ts';
import { Failure } from '../ui/failure.tsx';
import { Tabs } from '../ui/tabs.tsx';
import { Graph } from './graph.tsx';
import { nodesOf, type PartNode } from './nodes.ts';
import { observe, readMarks } from './observe.ts';
import { worstFirst } from './status.ts';

const POLL_MS = { min: 2_000, max: 30_000 };
/** The pause after a poll, as a multiple of its duration. It limits the load of a large application. */
const PAUSE_FACTOR = 10;
const PARTS_MAX = 1_000;
const PROBLEMS_MAX = 200;

function pacedFeed<T>(load: () => Promise<T>): Feed<T> {
  let tookMs = 0;
  const timed = (): Promise<T> => {
    const startMs = performance.now();
    return load().finally(() => {
      tookMs = performance.now() - startMs;
    });
  };
  return new Feed(timed, () => Math.min(Math.max(POLL_MS.min, PAUSE_FACTOR * tookMs), POLL_MS.max));
}

export function ApplicationsPage() {
  const feed = useMemo(() => pacedFeed(() => readMarks(theClient())), []);
  useFeeds(feed);
  const [marks, error] = [feed.value.value, feed.error.value];
  const isDenied = Object(error).code === 'TOPIC_AUTHORIZATION_FAILED';
  return (
    <>
      <header class="page-head">
        <h1>Applications</h1>
      </header>
      {isDenied && (
        <p class="verdict neutral">
          Viewing applications requires the READ permission on the topic {MARKS_TOPIC}.
        </p>
      )}
      {error && !isDenied && <Failure error={error} />}
      {marks && !isDenied && <Applications marks={marks} />}
      {!marks && !error && <p class="waiting">Loading…</p>}
    </>
  );
}

/** Only the chosen application is polled. */
function Applications({ marks }: { readonly marks: ReadonlyMap<string, string> }) {
  const names = [...marks.keys()];
  if (names.length === 0)
    return (
      <p class="verdict neutral">
        No applications were found. One appears after <code>odradek dev FILE</code> or{' '}
        <code>odradek apply FILE</code>.
      </p>
    );
  const chosen = route.value.path[1] ?? names[0];
  const mark = marks.get(chosen);
  return (
    <>
      <Tabs
        label="Applications"
        tabs={names.map((name) => ({ name, title: name }))}
        chosen={chosen}
        linkOf={(name) => linkTo(['applications', name])}
      />
      {mark === undefined ? (
        <p class="verdict neutral">This application was not found.</p>
      ) : (
        <Application mark={mark} />
      )}
    </>
  );
}

async function graphOf(mark: string): Promise<{ nodes: PartNode[]; omitted: number }> {
  try {
    const { name, parts: all } = parseMark(mark);
    const parts = all.slice(0, PARTS_MAX);
    return {
      nodes: nodesOf(parts, await observe(theClient(), name, parts)),
      omitted: all.length - parts.length,
    };
  } catch (cause) {
    throw new Error(`The application cannot be read: ${asError(cause).message}`, { cause });
  }
}

function Application({ mark }: { readonly mark: string }) {
  const feed = useMemo(() => pacedFeed(() => graphOf(mark)), [mark]);
  useFeeds(feed);
  // The last result would still show its parts as healthy.
  if (feed.error.value) return <Failure error={feed.error.value} />;
  if (!feed.value.value) return <p class="waiting">Loading…</p>;
  const { nodes, omitted } = feed.value.value;
  return (
    <>
      {omitted > 0 && <p class="verdict neutral">The graph omits the last {counted(omitted, 'part')}.</p>}
      <Graph nodes={nodes} />
      <Problems nodes={nodes} />
    </>
  );
}

function Problems({ nodes }: { readonly nodes: readonly PartNode[] }) {
  const all = nodes
    .flatMap((node) =>
      node.findings.filter(({ detail }) => detail !== undefined).map((finding) => ({ ...node, ...finding })),
    )
    .sort(worstFirst);
  if (all.length === 0) return null;
  return (
    <ul class="problems connector-problems" aria-label="Problems">
      {all.slice(0, PROBLEMS_MAX).map(({ kind, name, level, label, detail, link = '' }, at) => (
        <li key={at} class={level}>
          <b>
            <a href={link}>
              {kind !== name && kind} <bdi>{name}</bdi>: {label}
            </a>
          </b>
          <span>{detail}</span>
        </li>
      ))}
      {all.length > PROBLEMS_MAX && <li>{count(all.length - PROBLEMS_MAX)} more are not listed.</li>}
    </ul>
  );
}
