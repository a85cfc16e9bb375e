import { encryptionOptions, storeOptions } from '../backup/store-options.ts';
import { command, commandGroup } from '../command.ts';
import { flag, int, optionalFlag, repeated, throttleOption } from '../options.ts';

const CONCURRENCY_MAX = 64;

const actions = () => import('../backup/actions.ts');

export const backupCommand = commandGroup('backup', 'Create, list, verify and prune backups', [
  command('create <location>', 'Back up the running cluster, or resume an interrupted backup', {
    parameters: {
      ...storeOptions,
      ...encryptionOptions,
      'exclude-topic': repeated(
        "Leave out the records of this topic, or of all that match 'prefix*'; can be repeated",
      ),
      'allow-gaps': flag('Skip the records that are corrupt in the cluster, and name each gap'),
      'new-location': flag('Accept that the location is empty although it held backups of this cluster'),
      full: flag('Copy everything, and share no data with earlier backups'),
      throttle: throttleOption('Rate limit, in MiB/s (default: unlimited)'),
      concurrency: int('Partitions to copy at a time (default: 4)', 1, CONCURRENCY_MAX),
    },
    examples: {
      'Copy what has changed since the last backup': '$0 backup create /mnt/backups',
      'Back up to S3 at 50 MiB/s': '$0 backup create s3://backups/production --throttle 50',
    },
    run: async (options) => (await actions()).create(options),
  }),
  command('list <location>', 'List the backups', {
    parameters: storeOptions,
    examples: { 'List the backups in a directory': '$0 backup list /mnt/backups' },
    run: async (options) => (await actions()).list(options),
  }),
  command('verify <location>', 'Check that no object of a backup is missing or corrupt', {
    parameters: {
      ...storeOptions,
      id: repeated('The backup to verify (default: the newest of each cluster); can be repeated'),
      all: { ...optionalFlag('Verify all complete backups'), conflicts: 'id' },
      quick: flag('Read only the index of each object, not its records'),
    },
    examples: { 'Read every record of the newest backup': '$0 backup verify /mnt/backups' },
    run: async (options) => (await actions()).verify(options),
  }),
  command('prune <location>', 'Remove old backups, and the data that only they need', {
    parameters: {
      ...storeOptions,
      'keep-last': int('Keep this many backups of each cluster', 1),
      'keep-days': int('Keep the backups of this many days, and always the newest one', 1),
      id: repeated('Remove this backup; can be repeated'),
      'dry-run': flag('Only show what would be removed'),
    },
    examples: {
      'Keep two weeks of backups, and at least three':
        '$0 backup prune /mnt/backups --keep-last 3 --keep-days 14',
    },
    run: async (options) => (await actions()).prune(options),
  }),
]);
