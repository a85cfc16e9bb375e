/** The arguments that select the store of `odradek backup` and `odradek restore`. */
import { nodeClock } from '../../core/platform/time/clock.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { ENCRYPTIONS, invalidSetting, type StoreSettings } from '../../core/storage/object-store/location.ts';
import type { ObjectStore } from '../../core/storage/object-store/object-store.ts';
import { retryingStore } from '../../core/storage/object-store/retrying-store.ts';
import { expandHome, optionalFlag, required, text } from '../options.ts';
import { note } from '../output.ts';
import { UsageError } from '../run.ts';

export interface StoreArguments {
  readonly location: string;
  readonly endpoint: string | undefined;
  readonly region: string | undefined;
  readonly 'force-path-style': boolean | undefined;
  readonly sse?: StoreSettings['sse'];
  readonly 'sse-kms-key-id'?: string | undefined;
}

/** Concurrent requests fail together, so their retries are reported at most this often. */
const WARNING_INTERVAL_MS = 10_000;

/** The positional `location` and the S3 options. Credentials are no options, since other users can read a command line. */
export const storeOptions = {
  location: required('A directory, or s3://bucket/prefix'),
  endpoint: text(
    'URL of an S3-compatible server. Credentials come from the AWS environment variables, profile or role',
  ),
  region: text('Region of the bucket'),
  'force-path-style': {
    ...optionalFlag("Put the bucket in the URL's path instead of its host name"),
    defaultDescription: 'true with --endpoint',
  },
};

/** The options of commands that upload objects. */
export const encryptionOptions = {
  sse: {
    type: 'string',
    choices: ENCRYPTIONS,
    nargs: 1,
    describe: "Server-side encryption: AES256 for SSE-S3, aws:kms for SSE-KMS (default: the bucket's)",
  },
  'sse-kms-key-id': text('Id, alias or ARN of the KMS key (default: the AWS managed key)'),
} as const;

/** Like `withBareStore`, but reads, listings and deletions are retried for a minute. */
export function withStore<T>(options: StoreArguments, work: (store: ObjectStore) => Promise<T>): Promise<T> {
  let quietUntilMs = 0;
  const onWarning = (message: string): void => {
    if (nodeClock.monotonicMs() < quietUntilMs) return;
    quietUntilMs = nodeClock.monotonicMs() + WARNING_INTERVAL_MS;
    note(message);
  };
  return withBareStore(options, (store) =>
    work(retryingStore(store, { clock: nodeClock, timers: nodeTimers, onWarning })),
  );
}

/** Opens the store, runs `work`, and always closes the store. */
export async function withBareStore<T>(
  options: StoreArguments,
  work: (store: ObjectStore) => Promise<T>,
): Promise<T> {
  const { location, endpoint, region } = options;
  const settings = {
    url: expandHome(location),
    endpoint,
    region,
    forcePathStyle: options['force-path-style'],
    sse: options.sse,
    sseKmsKeyId: options['sse-kms-key-id'],
  };
  const [key, rule] = invalidSetting(settings) ?? [];
  if (key) throw new UsageError(`${key === 'url' ? 'the location' : `--${key}`} ${rule}`);
  const { openObjectStore } = await import('../../core/storage/object-store/open.ts');
  const store = await openObjectStore(settings);
  try {
    return await work(store);
  } finally {
    store.close();
  }
}
