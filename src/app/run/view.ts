/** Runs a view, and takes it over from another version: after that has stopped, and if necessary with new state. */

import { type Odradek, string } from '../../client/node.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { progressKeyOf, progressTopicOf } from '../../core/protocol/reading/progress.ts';
import { streams } from '../../streams/app.ts';
import { graphOf } from '../../streams/dsl/builder.ts';
import { OverlapError, StreamsError } from '../../streams/runtime/failures.ts';
import { sourceConfigOf } from '../connector-configs.ts';
import { type Declaration, isKeyed, picked, STREAMS, type Step, stepsOf } from '../declaration.ts';
import { UNCHECKED } from '../schema.ts';
import {
  countRecords,
  firstTruncated,
  formerStateOf,
  isGone,
  isPruned,
  rebuildObstacle,
  rebuildRejection,
} from '../truncated.ts';
import { ViewRevision } from '../view-revision.ts';
import { applicationIdOf, buildView, outlineOf, skipRecords } from '../view-topology.ts';
import { InputView } from './input-view.ts';
import { readNewestColumns } from './newest-columns.ts';
import type { PartContext } from './part.ts';
import { findReplacedRows } from './replaced-rows.ts';

const POLL_MS = 1_000;
/** The resets of several instances can undo each other's start. More than these mean that a reset does not help. */
const RESETS_MAX = 3;

export async function runView(context: PartContext, view: Step<'view'>): Promise<void> {
  const { declaration, client, signal, logger, report } = context;
  const applicationId = applicationIdOf(declaration, view);
  const cluster = client.internalCluster();
  const admin = client.admin();
  const { inputs, compactable, usesHistory } = outlineOf(declaration, view);
  const keyed = keyedOf(declaration);
  // Without one, new functions would receive the totals and the joined rows that the old ones have stored.
  const revision = new ViewRevision(declaration, view);
  if (revision.unreadable)
    logger.warn(
      { view: view.name, reason: revision.unreadable },
      'The digest of the query can miss a change. Set the option revision, and change it with the code that the query uses',
    );
  const committed = await admin.fetchOffsets(applicationId);
  logger.info({ view: view.name, revision: revision.given(committed).text }, 'The view starts');
  if (revision.ignoresChange(committed))
    logger.warn(
      { view: view.name },
      'The view keeps its state, although a value or a function that its query uses has changed. If that changes its results, declare a new revision',
    );
  const truncated = committed.length === 0 && (await firstTruncated(admin, inputs, keyed));
  if (truncated)
    logger.warn(
      { view: view.name, topic: truncated },
      'The new view lacks the records that its input has already deleted',
    );
  // A join would miss the rows permanently, and a rebuild would replace its old result with a partial one.
  if (usesHistory || (await countRecords(admin, [view.name])) > 0) {
    const unread = inputs.filter((input) => !committed.some(({ topic }) => topic === input));
    await awaitCapture(context, view, capturedOf(declaration, unread));
  }
  const inputViews = stepsOf(declaration, 'view').filter(({ name }) => inputs.includes(name));
  const startsOver = inputViews.length > 0 && !revision.continues(committed);
  if (startsOver) await awaitViews(context, view, inputViews);
  let isReplaced = await findReplacedRows(client, compactable, startsOver ? [] : committed, signal);
  const typedTables = stepsOf(declaration, 'table').flatMap(({ name, options }) =>
    options.value === UNCHECKED && inputs.includes(name) ? name : [],
  );
  const newestColumns = await readNewestColumns(client, typedTables, signal);
  let isWaiting = false;
  for (let resets = 0; !signal.aborted; await sleep(cluster.runtime.timers, POLL_MS, signal)) {
    const commits = await admin.fetchOffsets(applicationId);
    const hasResult = (await countRecords(admin, [view.name])) > 0;
    // A reset, also by another instance, gives the internal topics new ids.
    cluster.requestUpdate();
    const app = streams(client, { applicationId, ...picked(view.options, STREAMS) });
    graphOf(app).revision = revision.given(commits);
    graphOf(app).withholdsOutputs = hasResult;
    buildView(declaration, view, app, {
      warn: (fields, message) => logger.warn({ view: view.name, ...fields }, message),
      newestColumns,
    });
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
      if (!isWaiting && resets === 0 && !startsOver)
        isReplaced = await findReplacedRows(client, compactable, [], signal);
      if (signal.aborted) return;
      if (!(error instanceof OverlapError)) {
        if (resets === RESETS_MAX) throw error;
        const obstacle = await rebuildObstacle(
          admin,
          await formerStateOf(admin, applicationId),
          inputs,
          keyed,
        );
        if (obstacle) {
          const stored = revision.storedIn(commits);
          const previous = stored !== undefined && revision.fits(stored, commits) ? stored : undefined;
          // The view fails as a part that has started, so that the workers of this version run.
          report('standby');
          throw new StreamsError(
            error.code,
            rebuildRejection(applicationId, obstacle, { stored, previous }),
            { cause: error },
          );
        }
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

async function awaitCapture(
  context: PartContext,
  view: Step<'view'>,
  tables: readonly string[],
): Promise<void> {
  const { client, signal, logger, report } = context;
  for (let reported: string | undefined; !signal.aborted;) {
    const table = await firstUncaptured(client, tables);
    if (!table) return;
    if (table !== reported)
      logger.info({ view: view.name, table }, 'The view waits until the source captures a new table');
    reported = table;
    report('standby', `the source has not captured the table ${table} yet`);
    await sleep(client.internalCluster().runtime.timers, POLL_MS, signal);
  }
}

/** The new query may not fit the rows that the former query of an input has left in its topic. */
async function awaitViews(
  { declaration, client, signal, logger, report }: PartContext,
  view: Step<'view'>,
  inputs: readonly Step<'view'>[],
): Promise<void> {
  for (const step of inputs) {
    // Without any rows, there is neither a former row to read nor an old result to keep.
    if ((await countRecords(client.admin(), [view.name, step.name])) === 0) continue;
    const input = new InputView(client, declaration, step);
    for (let isFirst = true; !signal.aborted && !(await input.isFinished(signal)); isFirst = false) {
      if (isFirst)
        logger.info(
          { view: view.name, input: step.name },
          'The view waits until a view that it reads is built',
        );
      report('standby', `the view ${step.name} has not been built with its declared query yet`);
      await sleep(client.internalCluster().runtime.timers, POLL_MS, signal);
    }
  }
}

function withSchemaAdvice(error: unknown): unknown {
  if (error instanceof Error && Object(error.cause).code === 'INVALID_VALUE')
    error.message +=
      '. A view also reads records from before a change, so give a new field a default in its schema';
  return error;
}

const keyedOf = (declaration: Declaration): Set<string> =>
  new Set(
    stepsOf(declaration, 'topic', 'table', 'view')
      .filter(isKeyed)
      .map(({ name }) => name),
  );

/** A test without a database writes the topics of its tables itself, or leaves them empty. */
function capturedOf(declaration: Declaration, inputs: readonly string[]): string[] {
  if (declaration.testId && !sourceConfigOf(declaration)?.url) return [];
  return inputs.filter((input) => stepsOf(declaration, 'table').some(({ name }) => name === input));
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

/**
 * Finds a new table that the source has yet to capture. Its topic is empty, which a view would take for an empty table.
 * Once the source has announced a snapshot, the view itself waits for the end of it.
 */
async function firstUncaptured(client: Odradek, tables: readonly string[]): Promise<string | undefined> {
  for (const table of tables) {
    const [{ partitions }] = await client.admin().describeTopics([table]);
    const ends = await client.admin().listOffsets(
      partitions.map(({ partition }) => ({ topic: table, partition })),
      'latest',
      { isolationLevel: 'read_committed' },
    );
    if (ends.every(({ offset }) => offset === 0) && !(await isAnnounced(client, table))) return table;
  }
  return undefined;
}

async function isAnnounced(client: Odradek, table: string): Promise<boolean> {
  const topic = progressTopicOf(table);
  try {
    // Unlike a consumer, a description does not make a development node create the topic.
    await client.admin().describeTopics([topic]);
  } catch (error) {
    if (isPruned(error)) return false;
    throw error;
  }
  const consumer = client.consumer({
    key: string,
    value: string,
    isolationLevel: 'read_committed',
    autoOffsetReset: 'earliest',
  });
  try {
    await consumer.assign([{ topic, partition: 0 }]);
    for await (const { key } of consumer.untilEnd()) if (key === progressKeyOf(table, 0)) return true;
    return false;
  } finally {
    await consumer.close();
  }
}
