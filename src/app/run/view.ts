/** Runs a view, and takes it over from another version: after that has stopped, and if necessary with new state. */

import type { StreamsSubtopology } from '../../client/node.ts';
import { asError } from '../../platform/as-error.ts';
import { portableFingerprintOf } from '../../platform/process/fingerprint.ts';
import { sleep } from '../../platform/time/retry.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { streams } from '../../streams/app.ts';
import { graphOf } from '../../streams/dsl/builder.ts';
import { OverlapError, resetAdvice, StreamsError } from '../../streams/runtime/failures.ts';
import { digestOf } from '../../streams/state/digest.ts';
import { isKeyed, picked, STREAMS, type Step, stepsOf } from '../declaration.ts';
import { countRecords, firstTruncated, isPruned } from '../truncated.ts';
import { applicationIdOf, buildView, OF_HISTORY, outlineOf, skipRecords } from '../view-topology.ts';
import type { PartContext } from './part.ts';
import { findReplacedRows } from './replaced-rows.ts';

const POLL_MS = 1_000;
/** The resets of several instances can undo each other's start. More than these mean that a reset does not help. */
const RESETS_MAX = 3;

export async function runView(context: PartContext, view: Step<'view'>): Promise<void> {
  const { declaration, client, signal, logger, report } = context;
  const applicationId = applicationIdOf(declaration, view);
  const { timers } = client.internalCluster().runtime;
  const { inputs, compactable } = outlineOf(declaration, view);
  // Otherwise, new functions would receive the totals and the joined rows that the old ones have stored.
  const revision = view.options.revision ?? revisionOf(context, view);
  logger.info({ view: view.name, revision }, 'The view starts');
  const truncated = await firstTruncatedStream(context, inputs);
  if (truncated && (await storedTopology(context, applicationId)).length === 0)
    logger.warn(
      { view: view.name, topic: truncated },
      'The new view lacks the records that its input has already deleted',
    );
  const committed = await client.admin().fetchOffsets(applicationId);
  let isReplaced = await findReplacedRows(client, compactable, committed, signal);
  let isWaiting = false;
  for (let resets = 0; !signal.aborted; await sleep(timers, POLL_MS, signal)) {
    const hasResult = (await countRecords(client.admin(), [view.name])) > 0;
    const app = streams(client, { applicationId, ...picked(view.options, STREAMS) });
    graphOf(app).revision = revision;
    graphOf(app).withholdsOutputs = hasResult;
    buildView(declaration, view, app);
    skipRecords(app, compactable, isReplaced);
    app.on('state', ({ state }) => (state === 'restoring' || state === 'running') && report('running'));
    app.on('recovery', ({ error }) => report(undefined, error.message));
    try {
      return await app.run({ signal });
    } catch (error) {
      if (!(error instanceof StreamsError)) throw withSchemaAdvice(error);
      // The reset of a slower instance can delete the state that this one has just begun.
      const isOfReset = error.code === 'STATE_LOST' && (isWaiting || resets > 0);
      if (error.code !== 'INCOMPATIBLE_CHANGE' && !isOfReset) throw error;
      const fields = { view: view.name, reason: error.message };
      // This instance or another will reset the view, which then reads its inputs from their start.
      if (!isWaiting && resets === 0) isReplaced = await findReplacedRows(client, compactable, [], signal);
      if (signal.aborted) return;
      if (!(error instanceof OverlapError)) {
        if (resets === RESETS_MAX) throw error;
        await checkRebuild(context, applicationId, inputs, error);
        if (await reset(context, applicationId)) {
          resets++;
          logger.warn(
            { view: view.name },
            'The state of the view does not fit its query, so it is computed again',
          );
          continue;
        }
      }
      if (!isWaiting)
        logger.info(fields, 'The view waits until the instances of another version have stopped');
      isWaiting = true;
      report('standby', 'instances of another version still run this view');
    }
  }
}

function withSchemaAdvice(error: unknown): unknown {
  if (error instanceof Error && Object(error.cause).code === 'INVALID_VALUE')
    error.message +=
      '. A view also reads records from before a change, so give a new field a default in its schema';
  return error;
}

function revisionOf({ logger }: PartContext, { name, options: { query } }: Step<'view'>): string {
  try {
    return portableFingerprintOf(query);
  } catch (error) {
    logger.warn(
      { view: name, reason: asError(error).message },
      'Only changes in the text of the query are detected. Set the option revision, and change it with the code that the query uses',
    );
    return digestOf(String(query));
  }
}

async function storedTopology(
  { client }: PartContext,
  applicationId: string,
): Promise<readonly StreamsSubtopology[]> {
  try {
    return (await client.admin().describeStreamsGroup(applicationId)).subtopologies;
  } catch (error) {
    if (isGone(error)) return [];
    throw error;
  }
}

const isGone = (error: unknown): boolean =>
  error instanceof KafkaError && error.code === 'GROUP_ID_NOT_FOUND';

/** Of a table, only the current rows matter. */
function firstTruncatedStream(
  { client, declaration }: PartContext,
  topics: readonly string[],
): Promise<string | undefined> {
  const keyed = stepsOf(declaration, 'topic', 'table', 'view').filter(isKeyed);
  return firstTruncated(
    client.admin(),
    topics.filter((topic) => !keyed.some(({ name }) => name === topic)),
  );
}

/** @throws StreamsError unless both the new results and, after a rollback, the present ones can be computed in full */
async function checkRebuild(
  context: PartContext,
  applicationId: string,
  inputs: readonly string[],
  cause: StreamsError,
): Promise<void> {
  const rejection = (reason: string) =>
    new StreamsError(
      cause.code,
      `the query has changed, but the view cannot be computed again, because ${reason}. Undo the change, or give the view a new name. ` +
        `To apply changed functions only to later records, set its option revision to the previous one. To discard its state, ${resetAdvice(applicationId)}`,
      { cause },
    );
  const stored = await storedTopology(context, applicationId).catch((error: unknown) => {
    throw isPruned(error) ? rejection('a former input was pruned') : error;
  });
  const truncated = await firstTruncatedStream(context, [
    ...inputs,
    ...stored.flatMap(({ sourceTopics }) => sourceTopics),
  ]);
  const usesHistory = stored.some(({ changelogTopics }) =>
    changelogTopics.some((topic) => topic.endsWith(`-to-${OF_HISTORY}-changelog`)),
  );
  if (truncated) throw rejection(`${truncated} no longer has its first records`);
  if (usesHistory) throw rejection('its state depends on past rows of a table');
}

/** Returns false while other instances run. */
async function reset({ client }: PartContext, applicationId: string): Promise<boolean> {
  try {
    await client.admin().resetStreamsGroup(applicationId);
  } catch (error) {
    const code = error instanceof KafkaError ? error.code : '';
    if (code === 'NON_EMPTY_GROUP') return false;
    // Otherwise, another instance has been faster.
    if (!isGone(error) && !code.startsWith('UNKNOWN_TOPIC')) throw error;
  }
  return true;
}
