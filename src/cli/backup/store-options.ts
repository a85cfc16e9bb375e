/** The arguments that select the store of `odradek backup` and `odradek restore`. */
import type { Argv } from 'yargs';
import { nodeClock } from '../../platform/time/clock.ts';
import { nodeTimers } from '../../platform/time/timers.ts';
import { ENCRYPTIONS, invalidSetting, type StoreSettings } from '../../storage/object-store/location.ts';
import type { ObjectStore } from '../../storage/object-store/object-store.ts';
import { retryingStore } from '../../storage/object-store/retrying-store.ts';
import { expandHome, oneText } from '../options.ts';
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

/** Adds the positional `location` and the S3 options. Credentials are no options, since other users can read a command line. */
export function storeOptions<T>(command: Argv<T>): Argv<T & StoreArguments> {
  return command
    .positional('location', {
      type: 'string',
      demandOption: true,
      describe: 'A directory, or s3://bucket/prefix',
    })
    .option('endpoint', {
      type: 'string',
      nargs: 1,
      coerce: oneText('--endpoint'),
      describe:
        'URL of an S3-compatible server. Credentials come from the AWS environment variables, profile or role',
    })
    .option('region', {
      type: 'string',
      nargs: 1,
      coerce: oneText('--region'),
      describe: 'Region of the bucket',
    })
    .option('force-path-style', {
      type: 'boolean',
      defaultDescription: 'true with --endpoint',
      describe: "Put the bucket in the URL's path instead of its host name",
    });
}

/** Adds the options of commands that upload objects. */
export function encryptionOptions<T>(
  command: Argv<T>,
): Argv<T & Pick<StoreArguments, 'sse' | 'sse-kms-key-id'>> {
  return command
    .option('sse', {
      type: 'string',
      choices: ENCRYPTIONS,
      nargs: 1,
      describe: "Server-side encryption: AES256 for SSE-S3, aws:kms for SSE-KMS (default: the bucket's)",
    })
    .option('sse-kms-key-id', {
      type: 'string',
      nargs: 1,
      coerce: oneText('--sse-kms-key-id'),
      describe: 'Id, alias or ARN of the KMS key (default: the AWS managed key)',
    });
}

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
  const { openObjectStore } = await import('../../storage/object-store/open.ts');
  const store = await openObjectStore(settings);
  try {
    return await work(store);
  } finally {
    store.close();
  }
}
