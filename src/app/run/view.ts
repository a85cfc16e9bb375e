/** Runs a view, and takes it over from another version: after that has stopped, and if necessary with new state. */

import { sleep } from '../../platform/time/retry.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { streams } from '../../streams/app.ts';
import { OverlapError, StreamsError } from '../../streams/runtime/failures.ts';
import { isKeyed, picked, STREAMS, type Step } from '../declaration.ts';
import { applicationIdOf, buildView, type Input } from '../view-topology.ts';
import type { PartContext } from './part.ts';

const POLL_MS = 1_000;
/** The resets of several instances can undo each other's start. More than these mean that a reset does not help. */
const RESETS_MAX = 3;

export async function runView(context: PartContext, view: Step<'view'>): Promise<void> {
  const { declaration, client, signal, logger, report } = context;
  const applicationId = applicationIdOf(declaration, view);
  const { timers } = client.internalCluster().runtime;
  let isWaiting = false;
  for (let resets = 0; !signal.aborted; await sleep(timers, POLL_MS, signal)) {
    const app = streams(client, { applicationId, ...picked(view.options, STREAMS) });
    const inputs = buildView(declaration, view, app);
    app.on('state', ({ state }) => (state === 'restoring' || state === 'running') && report('running'));
    app.on('recovery', ({ error }) => report(undefined, error.message));
    try {
      return await app.run({ signal });
    } catch (error) {
      if (!(error instanceof StreamsError)) throw error;
      // The reset of a slower instance can delete the state that this one has just begun.
      const isOfReset = error.code === 'STATE_LOST' && (isWaiting || resets > 0);
      if (error.code !== 'INCOMPATIBLE_CHANGE' && !isOfReset) throw error;
      const fields = { view: view.name, reason: error.message };
      if (!(error instanceof OverlapError)) {
        if (resets === RESETS_MAX) throw error;
        await checkRebuild(context, inputs, error);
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
      report('standby');
    }
  }
}

/** @throws StreamsError if the state reflects records that its inputs no longer have */
async function checkRebuild(
  { client }: PartContext,
  inputs: readonly Input[],
  cause: StreamsError,
): Promise<void> {
  const admin = client.admin();
  for (const { name: topic } of inputs.filter((input) => !isKeyed(input))) {
    const [{ partitions }] = await admin.describeTopics([topic]);
    const starts = await admin.listOffsets(
      partitions.map((_, partition) => ({ topic, partition })),
      'earliest',
    );
    if (starts.some(({ offset }) => offset > 0))
      throw new StreamsError(
        cause.code,
        `the view is not computed again by itself, because ${topic} no longer has its first records, and the results would lack them: ${cause.message}`,
        { cause },
      );
  }
}

/** Returns false while other instances run. */
async function reset({ client }: PartContext, applicationId: string): Promise<boolean> {
  try {
    await client.admin().resetStreamsGroup(applicationId);
  } catch (error) {
    const code = error instanceof KafkaError ? error.code : '';
    if (code === 'NON_EMPTY_GROUP') return false;
    // Otherwise, another instance has been faster.
    if (code !== 'GROUP_ID_NOT_FOUND' && !code.startsWith('UNKNOWN_TOPIC')) throw error;
  }
  return true;
}
