/** Decides at start with which semantics an instance runs: those of the option, or else those that the application has. */

import { isRetriable } from '../../core/client/errors.ts';
import { EDITION } from '../../core/platform/editions.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import {
  lastSemanticsOf,
  rememberSemantics1,
  type Semantics,
  semanticsOfCommit,
  semanticsTopicOf,
} from '../admin/streams-semantics.ts';
import type { Committed } from './changes.ts';
import { type Context, lookupDeadline } from './context.ts';
import { StreamsError } from './failures.ts';
import { inputTopicsOf } from './takeover.ts';

interface Decision {
  readonly semantics: Semantics;
  /** True if the option changes the semantics, and no instance has committed with the new ones yet. */
  readonly isChange: boolean;
  /** True if the topic that stands for semantics 1 exists. */
  readonly hasTopic: boolean;
}

export async function decideSemantics(
  { admin, settings, topology }: Context,
  all: readonly Committed[],
): Promise<Decision> {
  const topic = semanticsTopicOf(settings.applicationId);
  const hasTopic = (await admin.listTopics()).some(({ name }) => name === topic);
  // The offsets of a topic that is no longer read stay as an earlier version left them.
  const inputs = topology.subtopologies.flatMap(inputTopicsOf);
  const current = all.filter(({ topic }) => inputs.includes(topic));
  const commits = (current.length > 0 ? current : all).map(({ text }) => text);
  const last = lastSemanticsOf(commits) ?? (hasTopic ? 1 : undefined);
  if (last === 1 && settings.edition && !settings.semantics)
    throw new StreamsError(
      'INCOMPATIBLE_CHANGE',
      'the state of the application has semantics 1, with which joins depend on timing, so the edition requires the option ' +
        'semantics. Set it to 1 to keep the results, or stop all instances and start once with 2 (docs/reference/streams-upgrades.md)',
    );
  const semantics = settings.semantics ?? last ?? 2;
  const hasBegun = commits.some((text) => semanticsOfCommit(text) === semantics);
  return { semantics, isChange: last !== undefined && last !== semantics && !hasBegun, hasTopic };
}

/**
 * A change of semantics moves the key of a window to another partition, where compaction cannot remove its old row.
 * A reset does not help, because it leaves output topics as they are.
 * @throws StreamsError if a topic that receives windows has records and several partitions
 */
export async function checkWindowTopics(context: Context, semantics: Semantics): Promise<void> {
  const { admin, cluster, settings, topology } = context;
  const occupied: string[] = [];
  for (const topic of topology.windowTopics.filter((name) => !settings.acceptChanges.includes(name))) {
    const { partitions } = await cluster.topic(topic, lookupDeadline(cluster));
    if (partitions.length === 1) continue;
    const all = partitions.map((_, partition) => ({ topic, partition }));
    const [starts, ends] = await Promise.all([
      admin.listOffsets(all, 'earliest'),
      admin.listOffsets(all, 'latest'),
    ]);
    if (ends.some(({ offset }, i) => offset > starts[i].offset)) occupied.push(topic);
  }
  if (occupied.length === 0) return;
  throw new StreamsError(
    'INCOMPATIBLE_CHANGE',
    `semantics ${semantics} writes the keys of windows to other partitions of ${occupied.join(' and ')}, so a window ` +
      'could have two rows. Write to a new topic, or delete and recreate the topic. To fill it again, also run ' +
      `"odradek streams reset ${settings.applicationId}". If each window is written only once, or no reader keeps ` +
      `the topic as a table, start once with acceptChanges: ${JSON.stringify(occupied)}`,
  );
}

/** Puts a decision into force, and makes it outlast the commits of the application. */
export async function adoptSemantics(context: Context, { semantics, hasTopic }: Decision): Promise<void> {
  const { admin, settings, telemetry } = context;
  const { applicationId } = settings;
  context.semantics = semantics;
  if (semantics === 2) return hasTopic ? forgetSemantics1(context) : undefined;
  if (!hasTopic) await rememberSemantics1(admin, applicationId, telemetry);
  if (settings.semantics) return telemetry.info({ semantics }, 'The application runs with semantics 1');
  telemetry.warn(
    { semantics },
    'The application keeps semantics 1, with which it was created: a table join sees the current row, toTable keeps ' +
      'the last record to arrive, and windows are partitioned by their whole key. Set the option semantics to 1 to ' +
      `confirm this, or to 2 for results that repeat in a replay. Edition ${EDITION} requires that choice`,
  );
}

async function forgetSemantics1({ admin, settings, telemetry }: Context): Promise<void> {
  const topic = semanticsTopicOf(settings.applicationId);
  try {
    await admin.deleteTopics([topic]);
  } catch (error) {
    if (!(error instanceof KafkaError)) throw error;
    // Another instance may have deleted the topic first.
    if (error.code === 'UNKNOWN_TOPIC_OR_PARTITION') return;
    if (isRetriable(error)) throw error;
    telemetry.warn(
      { topic, reason: error.message },
      'The application has semantics 2, but this topic would bring semantics 1 back after a reset. Delete it',
    );
  }
}
