import type { Argv } from 'yargs';
import { encryptionOptions, storeOptions } from '../backup/store-options.ts';
import { type CommonOptions, example, integer, NUMERIC, throttleRate } from '../options.ts';

const CONCURRENCY_MAX = 64;

const actions = () => import('../backup/actions.ts');

/** Defines the commands `odradek backup create|list|verify|prune`. */
export function backupCommand(cli: Argv<CommonOptions>): Argv<CommonOptions> {
  return cli.command('backup', 'Create, list, verify and prune backups', (backup) =>
    backup
      .command(
        'create <location>',
        'Back up the running cluster, or resume an interrupted backup',
        createOptions,
        async (options) => (await actions()).create(options),
      )
      .command(
        'list <location>',
        'List the backups',
        (command: Argv<CommonOptions>) =>
          storeOptions(command).example(
            example('$0 backup list /mnt/backups', 'List the backups in a directory'),
          ),
        async (options) => (await actions()).list(options),
      )
      .command(
        'verify <location>',
        'Check that no object of a backup is missing or corrupt',
        verifyOptions,
        async (options) => (await actions()).verify(options),
      )
      .command(
        'prune <location>',
        'Remove old backups, and the data that only they need',
        pruneOptions,
        async (options) => (await actions()).prune(options),
      )
      .demandCommand(1, 'Specify a subcommand: create, list, verify or prune'),
  );
}

const createOptions = (command: Argv<CommonOptions>) =>
  encryptionOptions(storeOptions(command))
    .option('exclude-topic', {
      type: 'string',
      array: true,
      nargs: 1,
      describe: "Leave out the records of this topic, or of all that match 'prefix*'; can be repeated",
    })
    .option('allow-gaps', {
      type: 'boolean',
      default: false,
      describe: 'Skip the records that are corrupt in the cluster, and name each gap',
    })
    .option('new-location', {
      type: 'boolean',
      default: false,
      describe: 'Accept that the location is empty although it held backups of this cluster',
    })
    .option('full', {
      type: 'boolean',
      default: false,
      describe: 'Copy everything, and share no data with earlier backups',
    })
    .option('throttle', {
      ...NUMERIC,
      nargs: 1,
      coerce: throttleRate,
      describe: 'Rate limit, in MiB/s (default: unlimited)',
    })
    .option('concurrency', {
      ...NUMERIC,
      nargs: 1,
      coerce: integer('--concurrency', 1, CONCURRENCY_MAX),
      describe: 'Partitions to copy at a time (default: 4)',
    })
    .example(example('$0 backup create /mnt/backups', 'Copy what has changed since the last backup'))
    .example(example('$0 backup create s3://backups/production --throttle 50', 'Back up to S3 at 50 MiB/s'));

const verifyOptions = (command: Argv<CommonOptions>) =>
  storeOptions(command)
    .option('id', {
      type: 'string',
      array: true,
      nargs: 1,
      describe: 'The backup to verify (default: the newest of each cluster); can be repeated',
    })
    .option('all', { type: 'boolean', conflicts: 'id', describe: 'Verify all complete backups' })
    .option('quick', {
      type: 'boolean',
      default: false,
      describe: 'Read only the index of each object, not its records',
    })
    .example(example('$0 backup verify /mnt/backups', 'Read every record of the newest backup'));

const pruneOptions = (command: Argv<CommonOptions>) =>
  storeOptions(command)
    .option('keep-last', {
      ...NUMERIC,
      nargs: 1,
      coerce: integer('--keep-last', 1),
      describe: 'Keep this many backups of each cluster',
    })
    .option('keep-days', {
      ...NUMERIC,
      nargs: 1,
      coerce: integer('--keep-days', 1),
      describe: 'Keep the backups of this many days, and always the newest one',
    })
    .option('id', { type: 'string', array: true, nargs: 1, describe: 'Remove this backup; can be repeated' })
    .option('dry-run', { type: 'boolean', default: false, describe: 'Only show what would be removed' })
    .example(
      example(
        '$0 backup prune /mnt/backups --keep-last 3 --keep-days 14',
        'Keep two weeks of backups, and at least three',
      ),
    );
