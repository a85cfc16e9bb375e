import type { Argv } from 'yargs';
import { RESTORE_PARTS } from '../../connectors/backup/restore/options.ts';
import { storeOptions } from '../backup/store-options.ts';
import { type CommonOptions, example, integer, NUMERIC, oneText, optional } from '../options.ts';
import { UsageError } from '../run.ts';
import { parseTimestamp } from '../timestamp.ts';

/** A smaller number is a year or a time in seconds, and would restore an empty topic. */
const TIME_MS_MIN = 1e11;
const TIME_MS_MAX = 1e14;
const REPLICAS_MAX = 32_767;
const RECORD_OPTIONS = [
  'as',
  'until',
  'config',
  'replication-factor',
  'allow-gaps',
  'pause-schedules',
  'unique-job-ids',
];
const COPY_OPTIONS = [...RECORD_OPTIONS, 'id', 'only', 'group', 'overwrite', 'accept-loss', 'dry-run'];

/** Defines the command `odradek restore`. */
export function restoreCommand(cli: Argv<CommonOptions>): Argv<CommonOptions> {
  return cli.command(
    'restore [location]',
    'Restore a backup into a new cluster, or some of its topics into any cluster',
    restoreOptions,
    async (options) => (await import('../backup/restore.ts')).restore(options),
  );
}

const restoreOptions = (command: Argv<CommonOptions>) =>
  storeOptions(command)
    .option('id', {
      type: 'string',
      nargs: 1,
      coerce: oneText('--id'),
      describe: 'The backup to restore (default: the first after --until, or else the newest)',
    })
    .option('topic', {
      type: 'string',
      array: true,
      nargs: 1,
      describe: 'Restore only this topic and its group offsets; can be repeated',
    })
    .option('as', {
      type: 'string',
      nargs: 1,
      coerce: oneText('--as'),
      describe: 'Restore the topic under this name, without its group offsets',
    })
    .option('until', {
      type: 'string',
      nargs: 1,
      coerce: optional('--until', parseUntil),
      describe: 'Restore the state at this time (ISO 8601, UTC by default, or ms)',
    })
    .option('rewind', {
      type: 'boolean',
      implies: 'until',
      describe: 'Rewind all groups and queues, so that they process again what was waiting at that time',
    })
    .option('overwrite', {
      type: 'boolean',
      describe: 'Replace existing topics, which permanently deletes their records',
    })
    .option('accept-loss', {
      type: 'boolean',
      describe: 'Restore even if the plan shows that records may be lost or work skipped',
    })
    .option('allow-gaps', {
      type: 'boolean',
      describe: 'Restore everything except corrupt or missing records, and name each gap',
    })
    .option('only', {
      type: 'string',
      array: true,
      nargs: 1,
      choices: RESTORE_PARTS,
      conflicts: RECORD_OPTIONS,
      describe: 'Restore only this part, and no records; can be repeated',
    })
    .option('group', {
      type: 'string',
      array: true,
      nargs: 1,
      describe: 'With --only offsets, restore only this group; can be repeated',
    })
    .option('pause-schedules', {
      type: 'boolean',
      describe: 'Restore the schedules of queues paused, for a drill',
    })
    .option('unique-job-ids', {
      type: 'boolean',
      describe:
        'Skip offsets in the topics of queues, so that no new job gets the id of a lost one (default with an edition)',
    })
    .option('replication-factor', {
      ...NUMERIC,
      nargs: 1,
      coerce: integer('--replication-factor', 1, REPLICAS_MAX),
      describe: 'Replicas of each partition (default: as in the backup, at most one per node)',
    })
    .option('config', {
      type: 'string',
      array: true,
      nargs: 1,
      describe: 'Set a config of the restored topics, as key=value or topic:key=value; can be repeated',
    })
    .option('dry-run', { type: 'boolean', describe: 'Read the backup and show the plan, but change nothing' })
    .option('status', {
      type: 'boolean',
      conflicts: [...COPY_OPTIONS, 'topic', 'cancel'],
      describe: 'List the topics of unfinished restores',
    })
    .option('cancel', {
      type: 'boolean',
      conflicts: COPY_OPTIONS,
      describe: 'Discard all unfinished restores, or those of --topic',
    })
    .example(
      example('$0 restore /mnt/backups', 'Restore the newest backup into a new cluster, or resume doing so'),
    )
    .example(
      example(
        '$0 restore /mnt/backups --topic orders --as old --until 2026-03-01',
        'Restore an earlier state beside the current topic',
      ),
    );

function parseUntil(text: string): number {
  const ms = parseTimestamp(text.replace(/^@/, ''));
  if (ms !== undefined && ms >= TIME_MS_MIN && ms < TIME_MS_MAX) return ms;
  throw new UsageError(
    `--until must be a time such as 2026-03-01T09:30:00Z, or milliseconds since 1970, not "${text}"`,
  );
}
