/** Runs `odradek mirror reverse`, and prints what it and the forced promotion of a standby have removed. */

import { printable } from '../../core/platform/text/printable.ts';
import type { Failover, Promotion } from '../../mirrors/runner/choice.ts';
import type { SavedRecords, SaveOptions } from '../../mirrors/runner/diverged-records.ts';
import { type Reversal, reverse } from '../../mirrors/runner/reverse.ts';
import { say, sayJson } from '../output.ts';
import { UsageError } from '../run.ts';
import { type SourceOptions, withClusters } from './clusters.ts';

export interface SaveFlags {
  readonly saveLimit?: number | undefined;
  readonly discardUnsaved?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
}

interface Options extends SourceOptions, SaveFlags {
  readonly json: boolean;
  readonly name?: string | undefined;
}

export const saveOptionsOf = ({ saveLimit, discardUnsaved }: SaveFlags): SaveOptions => ({
  savedBytesMax: saveLimit === undefined ? undefined : saveLimit * 2 ** 20,
  discardsUnsaved: discardUnsaved,
});

/** Runs `odradek mirror reverse`. */
export async function reverseLink(options: Options): Promise<void> {
  const { name = 'default', dryRun = false, from = '' } = options;
  if (!/^wss?:/.test(from))
    throw new UsageError(
      '--from must name the promoted Odradek cluster, as ws://host:port or wss://host:port',
    );
  const result = await withClusters(options, (clusters) =>
    reverse({ ...clusters, ...saveOptionsOf(options), name, isDryRun: dryRun }),
  );
  if (options.json) sayJson({ dryRun, ...result });
  else
    say(
      reversalLines(result, dryRun)
        .map((line) => printable(line))
        .join('\n'),
    );
}

function reversalLines({ topics, saved, warnings }: Reversal, isDryRun: boolean): string[] {
  const will = isDryRun ? 'would' : 'will';
  return [
    ...(topics.length === 0 ? ['No topic is left to reverse.'] : []),
    ...topics.map(({ name, outcome, offsets, cause }) => {
      if (outcome === 'continued') return `${name} ${will} continue at the offsets ${offsets.join(', ')}.`;
      const deleted = `${name} ${isDryRun ? 'would be' : 'was'} deleted`;
      return `${deleted}${outcome === 'deleted' ? '' : `, and ${will} be copied again`}, because ${cause}.`;
    }),
    ...savedLines(saved, isDryRun),
    ...warnings.map((warning) => `Warning: ${warning}`),
    ...(isDryRun ? [] : ['Now start "odradek mirror run --standby" with the same --from and --bootstrap.']),
  ];
}

/** Describes the forced promotion of a standby. */
export function failoverLines(
  { topics, notCopied }: Promotion,
  failover: Failover,
  isDryRun: boolean,
): string[] {
  const { cutMs, saved, resumeOffsets, partitionsInTransactions } = failover;
  const lag = topics.reduce((sum, { missingRecords }) => sum + missingRecords, 0);
  return [
    ...topics.flatMap(({ name, endOffsets, abortedTransactions, warnings }) => [
      `${isDryRun ? 'Would promote' : 'Promoted'} ${name} at the offsets ${endOffsets.join(', ')}. New records start at ${resumeOffsets[name]?.join(', ')}.`,
      ...abortedTransactions.map(
        ({ partition, firstOffset }) =>
          `  Aborted the open transaction at offset ${firstOffset} of partition ${partition}.`,
      ),
      ...warnings.map((warning) => `  Warning: ${warning}`),
    ]),
    ...notCopied.map((text) => `Not copied: ${text}`),
    ...(cutMs < 0
      ? []
      : [
          `The cut is of ${new Date(cutMs).toISOString()}. Later writes, commits and acknowledgements ${isDryRun ? 'would be' : 'are'} lost.`,
        ]),
    ...(isDryRun && partitionsInTransactions > 0
      ? [
          `In ${partitionsInTransactions} partitions, open transactions would be aborted unless they had committed by then.`,
        ]
      : []),
    ...savedLines(saved, isDryRun),
    ...(lag > 0 ? [`At least ${lag} further records were never copied.`] : []),
    ...(isDryRun
      ? []
      : ['Keep all clients away from the former primary. When it returns, run "odradek mirror reverse".']),
  ];
}

function savedLines({ topic, counts, unsaved }: SavedRecords, isDryRun: boolean): string[] {
  const list = Object.entries(counts).map(([name, count]) => `${count} of ${name}`);
  return [
    ...(topic === null
      ? []
      : [
          `Records beyond the cut ${isDryRun ? 'would move' : 'have moved'} to ${topic}, for 30 days: ${list.join(', ')}.`,
          ...(isDryRun
            ? []
            : [`  Export them with: odradek consume ${topic} --from earliest --to latest --json`]),
        ]),
    ...(unsaved.length === 0
      ? []
      : [
          `Records beyond --save-limit ${isDryRun ? 'require --discard-unsaved' : 'were discarded'} in ${unsaved.join(', ')}.`,
        ]),
  ];
}
