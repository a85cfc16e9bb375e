/** The parts of `odradek mirror promote` that belong to a planned switch: its report, and `--cancel`. */

import { asError } from '../../core/platform/as-error.ts';
import type { SwitchReport } from '../../mirrors/runner/choice.ts';
import { cancelSwitch } from '../../mirrors/runner/switch.ts';
import { NO_RESPONSE } from '../connection.ts';
import { note, say, sayJson } from '../output.ts';
import { UsageError } from '../run.ts';
import { type SourceOptions, withClusters, withoutTarget } from './clusters.ts';

interface CancelOptions extends SourceOptions {
  readonly json: boolean;
  readonly force?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
}

/** Runs `odradek mirror promote --cancel`. */
export async function cancel(options: CancelOptions, name: string): Promise<void> {
  if (options.dryRun) throw new UsageError('--cancel has no dry run');
  if (!options.from?.trim().startsWith('ws'))
    throw new UsageError('--cancel requires the frozen source: --from ws://host:port');
  const isForced = options.force ?? false;
  const cancelled = await withClusters(options, async (clusters) => {
    await clusters.target.refresh();
    return await cancelSwitch({ ...clusters, name, isForced });
  }).catch((error: unknown) => {
    // The loss of the standby is the likeliest reason to cancel.
    if (!asError(error).message.startsWith(NO_RESPONSE)) throw error;
    note('the standby does not respond; it must not have been promoted with --force');
    return withClusters(
      options,
      ({ source }) => cancelSwitch({ source, target: undefined, name, isForced }),
      withoutTarget,
    );
  });
  if (options.json) sayJson({ cancelled });
  else
    say(cancelled ? 'Cancelled the switch. The source is writable.' : 'The source has no switch to cancel.');
}

/** Returns the lines that follow the promoted topics. */
export function switchLines(
  { pauseMs, redirectsClients, runningJobs }: SwitchReport,
  isDryRun: boolean,
): string[] {
  const clients = redirectsClients
    ? `The source ${isDryRun ? 'would redirect' : 'redirects'} its clients to this cluster.`
    : `The standby has only some topics, so the source ${isDryRun ? 'would redirect' : 'redirects'} no client: restart their applications with this cluster's address.`;
  if (isDryRun) return [clients];
  const jobs = redirectsClients
    ? 'They continue if their workers follow within 3 s.'
    : 'They run again on this cluster.';
  return [
    ...(pauseMs === null ? [] : [`Writes were frozen for ${(pauseMs / 1000).toFixed(1)} s.`]),
    ...(runningJobs > 0 ? [`Jobs that were still running: ${runningJobs}. ${jobs}`] : []),
    clients,
    'The topics stay read-only on the source; "odradek mirror reverse" makes it the standby.',
  ];
}
