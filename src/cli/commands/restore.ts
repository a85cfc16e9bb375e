import { RESTORE_PARTS } from '../../backups/runner/restore/options.ts';
import { storeOptions } from '../backup/store-options.ts';
import { command } from '../command.ts';
import { int, optionalFlag, parsed, repeated, text } from '../options.ts';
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

export const restoreCommand = command(
  'restore [location]',
  'Restore a backup into a new cluster, or some of its topics into any cluster',
  {
    parameters: {
      ...storeOptions,
      id: text('The backup to restore (default: the first after --until, or else the newest)'),
      topic: repeated('Restore only this topic and its group offsets; can be repeated'),
      as: text('Restore the topic under this name, without its group offsets'),
      until: parsed('Restore the state at this time (ISO 8601, UTC by default, or ms)', parseUntil),
      rewind: {
        ...optionalFlag(
          'Rewind all groups and queues, so that they process again what was waiting at that time',
        ),
        implies: 'until',
      },
      overwrite: optionalFlag('Replace existing topics, which permanently deletes their records'),
      'accept-loss': optionalFlag('Restore even if the plan shows that records may be lost or work skipped'),
      'allow-gaps': optionalFlag('Restore everything except corrupt or missing records, and name each gap'),
      only: {
        ...repeated('Restore only this part, and no records; can be repeated'),
        choices: RESTORE_PARTS,
        conflicts: RECORD_OPTIONS,
      },
      group: repeated('With --only offsets, restore only this group; can be repeated'),
      'pause-schedules': optionalFlag('Restore the schedules of queues paused, for a drill'),
      'unique-job-ids': optionalFlag(
        'Skip offsets in the topics of queues, so that no new job gets the id of a lost one (default with an edition)',
      ),
      'replication-factor': int(
        'Replicas of each partition (default: as in the backup, at most one per node)',
        1,
        REPLICAS_MAX,
      ),
      config: repeated(
        'Set a config of the restored topics, as key=value or topic:key=value; can be repeated',
      ),
      'dry-run': optionalFlag('Read the backup and show the plan, but change nothing'),
      status: {
        ...optionalFlag('List the topics of unfinished restores'),
        conflicts: [...COPY_OPTIONS, 'topic', 'cancel'],
      },
      cancel: {
        ...optionalFlag('Discard all unfinished restores, or those of --topic'),
        conflicts: COPY_OPTIONS,
      },
    },
    examples: {
      'Restore the newest backup into a new cluster, or resume doing so': '$0 restore /mnt/backups',
      'Restore an earlier state beside the current topic':
        '$0 restore /mnt/backups --topic orders --as old --until 2026-03-01',
    },
    run: async (options) => (await import('../backup/restore.ts')).restore(options),
  },
);

function parseUntil(text: string): number {
  const ms = parseTimestamp(text.replace(/^@/, ''));
  if (ms !== undefined && ms >= TIME_MS_MIN && ms < TIME_MS_MAX) return ms;
  throw new UsageError(
    `--until must be a time such as 2026-03-01T09:30:00Z, or milliseconds since 1970, not "${text}"`,
  );
}
