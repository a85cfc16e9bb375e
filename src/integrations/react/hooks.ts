/** The hooks that read. Each has a store per client, topic and options, so it never returns the data of earlier ones. */

import { useInsertionEffect, useMemo, useRef, useSyncExternalStore } from 'react';
import {
  ClientError,
  type ConsumerRecord,
  type JobStatus,
  json,
  type OdradekLive,
  type SubscribeOptions,
  type SubscriptionStart,
  type TableOptions,
} from '../../client/live/node.ts';
import { browserClock } from '../../core/platform/browser.ts';
import { comparable, useSession } from './provider.ts';
import { type Reader, type ReaderView, readerStore } from './reader-store.ts';
import { recentRecords } from './recent-records.ts';

const DEFAULT_LIMIT = 100;
/** Covers a slow render, and a timestamp that is rounded to seconds. */
const CLOCK_TOLERANCE_MS = 1_000;
const NO_ROWS = { rows: new Map<string, never>() };
const NO_RECORDS = { records: [] };

/**
 * The options of `useTable`. They are those of `client.table`, but `value` defaults to `json()`, and `waitForAccess` and
 * `waitForTopic` to true. A new deserializer applies only once the topic or another option changes.
 */
export interface UseTableOptions<V = unknown> extends TableOptions<V> {}

/** The options of `useSubscription`, with the same defaults as those of `useTable`. */
export interface UseSubscriptionOptions<V = unknown, K = string> extends SubscribeOptions<K, V> {
  /**
   * Where to start. A timestamp that only follows the clock, such as `Date.now() - 60_000`, keeps the subscription.
   * Default `latest`.
   */
  readonly from?: SubscriptionStart;
  /** The number of records to keep. Default 100, or the count in `from: { last }` if that is higher. */
  readonly limit?: number;
}

/** The result of `useTable`. */
export interface TableView<V> extends ReaderView {
  /** The newest value of each key. It is a new map after each change. */
  readonly rows: ReadonlyMap<string, V>;
}

/** The result of `useSubscription`. */
export interface SubscriptionView<V, K = string> extends ReaderView {
  /** The newest records, oldest first. Each partition keeps its order, and partitions are merged by timestamp. */
  readonly records: readonly ConsumerRecord<K, V>[];
}

/** The result of `useJob`. */
export interface JobView<R, P> extends ReaderView {
  /** The job's state, progress, and result or error. It is undefined until the job is added, and after it expires. */
  readonly job: JobStatus<R, P> | undefined;
}

/** Returns the newest value of each key of a topic. Without a topic, or with empty `keys`, it reads nothing. */
export function useTable<V = unknown>(
  topic: string | null | undefined,
  options: UseTableOptions<V> = {},
): TableView<V> {
  return useReader<Pick<TableView<V>, 'rows'>, UseTableOptions<V>>(topic, options, NO_ROWS, openTable);
}

/** Returns the newest records of a topic. Without a topic, or with empty `keys`, it reads nothing. */
export function useSubscription<V = unknown, K = string>(
  topic: string | null | undefined,
  options: UseSubscriptionOptions<V, K> = {},
): SubscriptionView<V, K> {
  type Data = Pick<SubscriptionView<V, K>, 'records'>;
  return useReader<Data, UseSubscriptionOptions<V, K>>(topic, options, NO_RECORDS, openSubscription);
}

/**
 * Follows a tracked job with the result type `R` and the progress type `P`. Neither the job nor its queue has to exist
 * yet. Without an id, it reads nothing. It requires `read` on the job's key in the topic `<queue>.status`.
 */
export function useJob<R = unknown, P = unknown>(
  queue: string,
  id: string | null | undefined,
): JobView<R, P> {
  const { client } = useSession();
  const { rows, status, error } = useTable<JobStatus<R, P>>(`${queue}.status`, {
    keys: id ? [id] : [],
    // Like `getJob`, which without an edition returns no bigint.
    value: json(client?.edition ? {} : { numbers: 'rounded' }),
  });
  const job = id ? rows.get(id) : undefined;
  return useMemo(() => ({ job, status, error }), [job, status, error]);
}

function openTable<V>(client: OdradekLive, topic: string, options: TableOptions<V>, onChange: () => void) {
  const table = client.table(topic, options);
  table.subscribe(onChange);
  return {
    view: () => ({ rows: table.getSnapshot(), status: table.status, error: table.error }),
    close: () => table.close(),
  };
}

function openSubscription<V, K>(
  client: OdradekLive,
  topic: string,
  { limit, ...options }: UseSubscriptionOptions<V, K>,
  onChange: () => void,
) {
  if (limit !== undefined && !(Number.isSafeInteger(limit) && limit > 0))
    throw new ClientError(
      'INVALID_CONFIG',
      `useSubscription: limit must be a positive integer, not ${limit}`,
    );
  const count = limit ?? Math.max(DEFAULT_LIMIT, Object(options.from).last ?? 0);
  return recentRecords(client, topic, options, count, onChange);
}

function useReader<Data, Options extends TableOptions<unknown>>(
  topic: string | null | undefined,
  options: Options,
  empty: Data,
  open: (client: OdradekLive, topic: string, options: Options, onChange: () => void) => Reader<Data>,
): Data & ReaderView {
  const { client, isSignedOut } = useSession();
  const from = useSteadyStart((options as SubscribeOptions).from);
  // An inline deserializer must not reopen the reader in each render.
  const key = comparable([topic, { ...options, from, key: undefined, value: undefined }]);
  const { store, slot } = useMemo(() => {
    const slot = { options };
    const isIdle = isSignedOut || !topic || (options.keys?.length === 0 && options.keyPrefix === undefined);
    const initial = { ...empty, status: isIdle ? 'closed' : 'connecting', error: undefined } as const;
    const store = readerStore<Data>(isIdle ? undefined : client, initial, (client, onChange) =>
      open(client, topic as string, withDefaults(slot), onChange),
    );
    return { store, slot };
  }, [client, isSignedOut, key]);
  useInsertionEffect(() => {
    slot.options = options;
  });
  return useSyncExternalStore(store.subscribe, store.getSnapshot, store.getSnapshot);
}

/**
 * Returns the same start as in the previous render if its timestamp has only advanced with the clock. Otherwise each
 * render would open a subscription, whose first update causes the next render.
 */
function useSteadyStart(from: SubscribeOptions['from']): unknown {
  const previous = useRef({ timestamp: Number.NaN, ageMs: Number.NaN, steady: Number.NaN });
  const timestamp = Number(Object(from).timestamp);
  const ageMs = browserClock.wallMs() - timestamp;
  const { current } = previous;
  const followsClock = timestamp > current.timestamp && Math.abs(ageMs - current.ageMs) <= CLOCK_TOLERANCE_MS;
  const steady = timestamp === current.timestamp || followsClock ? current.steady : timestamp;
  useInsertionEffect(() => {
    previous.current = { timestamp, ageMs, steady };
  });
  return Object(from).timestamp === undefined ? from : { ...Object(from), timestamp: steady };
}

/** Adds the defaults of the hooks, and calls the `onDeserializationError` of the latest render. */
function withDefaults<Options extends TableOptions<unknown>>(slot: { readonly options: Options }): Options {
  const { keys, value = json(), waitForAccess = true, waitForTopic = true } = slot.options;
  const { onDeserializationError: first } = slot.options;
  const onDeserializationError: typeof first =
    typeof first === 'function'
      ? (error) => {
          const { onDeserializationError: latest } = slot.options;
          return (typeof latest === 'function' ? latest : first)(error);
        }
      : first;
  return {
    ...slot.options,
    keys: keys?.length === 0 ? undefined : keys,
    value,
    waitForAccess,
    waitForTopic,
    onDeserializationError,
  };
}
