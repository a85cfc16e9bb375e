/** The checks at start that keep the output topics of tables equal to those tables. */

import { ensureTopic } from '../../core/client/ensure-topic.ts';
import { warnOfDefault } from '../../core/platform/editions.ts';
import type { Context } from './context.ts';
import { StreamsError } from './failures.ts';

const COMPACTED = { 'cleanup.policy': 'compact' };

/**
 * Retention deletes a row that has not changed for a while, although its table still has it.
 * @throws StreamsError if the application has an edition, and cannot prevent that without deleting records
 */
export async function checkRetention(context: Context, topic: string): Promise<void> {
  const { admin, cluster, settings, telemetry } = context;
  const [{ authorizedOperations: allowed, partitions }] = await admin.describeTopics([topic], {
    includeAuthorizedOperations: true,
  });
  if (allowed?.includes('describeConfigs') === false) {
    if (settings.edition)
      telemetry.warn(
        { topic },
        'Cannot check that the output topic of a table is compacted; grant describeConfigs on it',
      );
    return;
  }
  const configs = await admin.describeConfigs({ topic });
  const [policy, retention] = ['cleanup.policy', 'retention.ms'].map((wanted) =>
    configs.find(({ name }) => name === wanted),
  );
  // A `static-broker` value protects the topic from compaction, or comes from its backup.
  const isChosen = [policy, retention].some(
    (each) => each?.source === 'topic' || each?.source === 'static-broker',
  );
  if (isChosen || !policy?.value?.includes('delete') || retention?.value === '-1') return;
  if (!settings.edition)
    return warnOfDefault(
      cluster.runtime.warnings,
      { applicationId: settings.applicationId, topic },
      'Retention will delete the unchanged rows of a table from its output topic',
      'cleanup.policy=compact on the topic',
    );
  const ends = await admin.listOffsets(
    partitions.map(({ partition }) => ({ topic, partition })),
    'latest',
  );
  if (ends.every(({ offset }) => offset === 0) && allowed?.includes('alterConfigs') !== false) {
    await admin.alterConfigs({ topic }, COMPACTED);
    return telemetry.info({ topic }, 'The empty output topic of a table is now compacted');
  }
  throw new StreamsError(
    'INCOMPATIBLE_CHANGE',
    `retention would delete the unchanged rows of the table that writes ${topic}. Run "odradek topics alter ${topic} ` +
      '--config cleanup.policy=compact", which keeps only the newest record of each key, or set retention.ms on the topic to let rows expire',
  );
}

export async function createTableTopic({ admin }: Context, topic: string): Promise<void> {
  await ensureTopic({ admin: () => admin }, topic, 'toWrite', COMPACTED);
}
