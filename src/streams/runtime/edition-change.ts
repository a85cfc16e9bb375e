/** Keeps a change of the client's edition from silently changing the results of an application that has state. */

import { warnOfDefault } from '../../core/platform/editions.ts';
import type { Committed } from './changes.ts';
import type { CommitMetadata } from './commit-metadata.ts';
import type { Context } from './context.ts';
import { resetAdvice, StreamsError } from './failures.ts';
import { inputTopicsOf } from './takeover.ts';

/** The commits of a topic that is no longer read stay as an earlier version left them. */
function commitsOf({ topology }: Context, all: readonly Committed[]): CommitMetadata[] {
  const inputs = topology.subtopologies.flatMap(inputTopicsOf);
  return all.flatMap(({ topic, metadata, offset }) =>
    metadata && offset > 0 && inputs.includes(topic) ? metadata : [],
  );
}

/** @throws StreamsError if the edition has changed, and with it a default that no migration covers */
export function checkEdition(context: Context, all: readonly Committed[]): void {
  const { edition, applicationId, hasChosenViews } = context.settings;
  const commits = commitsOf(context, all);
  if (commits.length === 0 || commits.some((commit) => commit.edition === edition)) return;
  if (context.topology.inheritsLogicalTypes)
    throw new StreamsError(
      'INCOMPATIBLE_CHANGE',
      'the edition has changed, and with it the form of decimals and times in keys, state and results. To keep them, set ' +
        `logicalTypes: ${!edition} on each schema serde. To change them, ${resetAdvice(applicationId)}`,
    );
  if (!edition && !hasChosenViews)
    throw new StreamsError(
      'INCOMPATIBLE_CHANGE',
      `the application has run with edition ${commits[0].edition}, but its client has none. Set the edition again, or set views`,
    );
}

/** Reports what the default of `views` means for the results that an application has already written. */
export function reportViewsDefault(context: Context, all: readonly Committed[]): void {
  const { cluster, settings, telemetry, topology } = context;
  const { applicationId, queriesTables, tableOutputs: topics } = topology;
  const commits = commitsOf(context, all);
  if (settings.hasChosenViews || commits.length === 0) return;
  if (!settings.views && queriesTables)
    warnOfDefault(
      cluster.runtime.warnings,
      { applicationId, topics },
      'If this deployment has changed a query, its output keeps the rows of the earlier query',
      'views',
    );
  if (settings.views && !commits.some(({ edition, isRefreshed }) => edition || isRefreshed))
    telemetry.warn(
      { topics },
      'The edition turns views on: the aggregates of tables are computed again, each row is written once more, and groups follow SQL (docs/reference/editions.md)',
    );
}
