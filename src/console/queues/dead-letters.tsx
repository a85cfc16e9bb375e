import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { DeadLetter } from '../../client/index.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { queueTopicNames } from '../../queues/client/names.ts';
import { Feed, useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { allows } from '../permissions.ts';
import { linkTo } from '../route.ts';
import { admin } from '../session.ts';
import { counted, time } from '../text/format.ts';
import { Failure } from '../ui/failure.tsx';
import { SearchBox } from '../ui/search-box.tsx';
import { isInStatusTopic } from './job-details.tsx';
import { JobDialog } from './job-dialog.tsx';
import type { TabProps } from './queue-access.ts';
import { type Removal, RemoveDialog } from './remove-dialog.tsx';

const PAGE_LETTERS = 50;
const EXCERPT_LENGTH = 300;
/** A page can require megabytes of reads, so it is polled rarely. */
const POLL_INTERVAL_MS = 15_000;
const TYPING_PAUSE_MS = 300;

/** Shows one page of a queue's dead letters, and redrives or purges a selection. */
export function DeadLetters(props: TabProps) {
  const { queue, changed } = props;
  const { name, dead } = queue;
  const { path, query } = route.value;
  const { q = '', from } = query;
  const search = useSettled(q);
  const feed = useMemo(() => new Feed(() => loadPage(name, search, from), POLL_INTERVAL_MS), [search, from]);
  useFeeds(feed);
  const [checked, setChecked] = useState<readonly string[]>([]);
  const [removal, setRemoval] = useState<Removal>();
  const [opened, open] = useState<DeadLetter>();
  const page = feed.value.value;
  const lastCount = useRef(dead);
  // New dead letters appear on the last page only, but any page can lose one.
  useEffect(() => {
    if (page && (page.next === undefined || dead < lastCount.current)) void feed.refresh();
    lastCount.current = dead;
  }, [dead]);
  const letters = page?.letters ?? [];
  const selected = letters.filter(({ position }) => checked.includes(position));
  const scope = selected.length > 0 ? `${selected.length} selected` : search ? 'matching' : 'all';
  const toggle = (position: string) =>
    setChecked(
      checked.includes(position) ? checked.filter((each) => each !== position) : [...checked, position],
    );
  const close = () => {
    setRemoval(undefined);
    open(undefined);
    void feed.refresh();
    void changed();
  };
  return (
    <section class="panel dead-letters">
      <div class="panel-head">
        <SearchBox
          label="Search errors"
          value={q}
          change={(value) => go(path, { q: value }, { replace: true })}
        />
        <span class="actions end">
          {page?.actions.map((action) => (
            <button
              key={action}
              type="button"
              class={action === 'Purge' ? 'danger' : ''}
              disabled={search !== q}
              onClick={() => setRemoval({ action, selected, search })}
            >
              {action} {scope}
            </button>
          ))}
        </span>
      </div>
      {feed.error.value && <Failure error={feed.error.value} />}
      {!page && !feed.error.value && <p class="waiting">Loading…</p>}
      {page && letters.length === 0 && (
        <p class="empty">
          There are no {search && 'matching '}dead letters{(from ?? page.next) && ' on this page'}.
        </p>
      )}
      <ul aria-label="Dead letters">
        {letters.map((letter) => (
          <Letter
            key={letter.position}
            letter={letter}
            isChecked={selected.includes(letter)}
            toggle={toggle}
            open={open}
          />
        ))}
      </ul>
      {(from ?? page?.next) && (
        <nav class="actions more" aria-label="Pages">
          {from && (
            <a class="button" href={linkTo(path, { q })}>
              First page
            </a>
          )}
          {page?.next && (
            <a class="button" href={linkTo(path, { q, from: page.next })}>
              Next page
            </a>
          )}
        </nav>
      )}
      {removal && <RemoveDialog queue={queue} removal={removal} close={close} />}
      {opened && <JobDialog {...props} id={opened.id} letter={opened} close={close} />}
    </section>
  );
}

/** Returns the text once it has stopped changing, so that typing does not start a search for each character. */
function useSettled(text: string): string {
  const [settled, settle] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => settle(text), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [text]);
  return settled;
}

async function loadPage(name: string, search: string, from: string | undefined) {
  const page = await admin().listDeadLetters(name, {
    limit: PAGE_LETTERS,
    from,
    errorIncludes: search || undefined,
  });
  const actions: Removal['action'][] = [];
  if (page.letters.length > 0) {
    const { status, dead } = queueTopicNames(name);
    const holders = new Set(page.letters.map((letter) => (isInStatusTopic(letter) ? status : dead)));
    const [main, ...others] = await admin().describeTopics([name, ...holders], {
      includeAuthorizedOperations: true,
    });
    const mayRemove = others.every((topic) => allows(topic, 'write'));
    if (mayRemove && allows(main, 'write')) actions.push('Redrive');
    if (mayRemove) actions.push('Purge');
  }
  return { ...page, actions };
}

interface LetterProps {
  readonly letter: DeadLetter;
  readonly isChecked: boolean;
  readonly toggle: (position: string) => void;
  readonly open: (letter: DeadLetter) => void;
}

const excerpt = (text: string) => printable(text.slice(0, EXCERPT_LENGTH));

function Letter({ letter, isChecked, toggle, open }: LetterProps) {
  const { position, value } = letter;
  const id = excerpt(letter.id) || position;
  const preview = value ? excerpt(new TextDecoder().decode(value.subarray(0, 4 * EXCERPT_LENGTH))) : 'null';
  return (
    <li>
      <input
        type="checkbox"
        aria-label={`Select ${id}`}
        checked={isChecked}
        onChange={() => toggle(position)}
      />
      <button type="button" onClick={() => open(letter)}>
        {id}
      </button>
      <small>
        {counted(letter.attempts, 'attempt')} · {time(letter.failedAtMs)}
      </small>
      <p>{excerpt(letter.error)}</p>
      <code>{letter.hasPayload ? preview : 'The payload was not kept.'}</code>
    </li>
  );
}
