/** Shows the keys with the largest backlogs, if the queue has fairness. */

import { useMemo } from 'preact/hooks';
import type { QueueKey, QueueKeys } from '../../client/index.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { Feed, useFeeds } from '../feed.ts';
import { admin } from '../session.ts';
import { duration, shortCount } from '../text/format.ts';
import { Failure } from '../ui/failure.tsx';
import { type Column, Table } from '../ui/table.tsx';
import { Excerpt } from './job-list.tsx';

const KEYS = 10;
const POLL_INTERVAL_MS = { fair: 3_000, other: 30_000 };
/** The queue has no fairness, or the user may see only its counts. */
const NOT_APPLICABLE: readonly string[] = [
  'INVALID_CONFIG',
  'UNSUPPORTED_VERSION',
  'TOPIC_AUTHORIZATION_FAILED',
  'GROUP_AUTHORIZATION_FAILED',
];

export function LargestKeys({ queue }: { readonly queue: string }) {
  const feed = useMemo(
    () =>
      new Feed(
        () => load(queue),
        (last) => POLL_INTERVAL_MS[last === null ? 'other' : 'fair'],
      ),
    [queue],
  );
  useFeeds(feed);
  const listed = feed.value.value;
  // Until the first response, the queue may have no fairness. The page itself reports an unavailable partition.
  if (!listed) return null;
  return (
    <section class="panel largest-keys">
      <div class="panel-head">
        <h2>Largest backlogs by key</h2>
        {!listed.isExact && (
          <small>
            Approximate: the counts lack jobs that are not indexed yet, or include cancelled ones.
          </small>
        )}
      </div>
      {feed.error.value ? (
        <Failure error={feed.error.value} />
      ) : (
        <Table label="Keys" columns={COLUMNS} rows={listed.keys} keyOf={(row) => listed.keys.indexOf(row)}>
          <p>No key has jobs in the queue.</p>
        </Table>
      )}
    </section>
  );
}

async function load(queue: string): Promise<QueueKeys | null> {
  try {
    return await admin().listQueueKeys(queue, { limit: KEYS });
  } catch (error) {
    if (error instanceof KafkaError && NOT_APPLICABLE.includes(error.code)) return null;
    throw error;
  }
}

/** Binary keys are shown in hexadecimal, because replacement characters would make them look alike. */
function keyText(key: Uint8Array): string {
  const text = new TextDecoder().decode(key);
  return text.includes('\ufffd')
    ? `0x${Array.from(key, (byte) => byte.toString(16).padStart(2, '0')).join('')}`
    : text;
}

const COLUMNS: readonly Column<QueueKey>[] = [
  {
    title: 'Key',
    width: 4,
    narrowWidth: 2,
    cell: ({ key }) =>
      key?.length ? <Excerpt text={keyText(key)} /> : <em>{key ? 'empty key' : 'no key'}</em>,
  },
  { title: 'Waiting', isNumber: true, cell: ({ waiting }) => shortCount(waiting) },
  { title: 'Running', isNumber: true, isExtra: true, cell: ({ running }) => shortCount(running) },
  { title: 'Retrying', isNumber: true, isExtra: true, cell: ({ retrying }) => shortCount(retrying) },
  {
    title: 'Limited for',
    isNumber: true,
    width: 1.3,
    cell: ({ limitedUntilMs }) =>
      limitedUntilMs === null ? '–' : duration(Math.max(0, limitedUntilMs - Date.now())),
  },
];
