/** Reads the status of the mirrors that write to the cluster. */

import type { AdminCalls } from '../../core/client/admin/calls.ts';
import type { MirroredTopicStatus, MirrorStatus } from '../../core/client/admin/operation-types.ts';
import {
  CUT_NOTE,
  DescribeMirrors,
  FAILURE_NOTE,
  isLeased,
  lagSecondsOf,
  MIRROR_STATE,
  type MirrorDescription,
  type MirroredTopic,
  type MirrorsDescription,
} from '../protocol/messages/mirror.ts';

export async function describeMirrors(calls: AdminCalls): Promise<MirrorStatus[]> {
  return mirrorStatusOf(
    await calls.retry((attempt) => calls.cluster.sendAny(DescribeMirrors, { mirror: null }, attempt)),
  );
}

/** Converts a response. It omits the mirrors that have neither topics nor a process. */
export function mirrorStatusOf(description: MirrorsDescription): MirrorStatus[] {
  const { mirrors, topics, nowMs } = description;
  return mirrors
    .map((mirror) => ({
      name: mirror.name,
      source: mirror.source,
      activeProcess: isLeased(mirror, nowMs) ? mirror.holder : null,
      notCopied: mirror.notes.filter((note) => !note.startsWith(CUT_NOTE) && !note.startsWith(FAILURE_NOTE)),
      ...failureOf(mirror, nowMs),
      ...standbyStatusOf(mirror, description),
      topics: topics
        .filter((topic) => topic.mirror === mirror.name)
        .map((topic) => topicStatusOf(topic, nowMs)),
    }))
    .filter(
      ({ activeProcess, topics, standby, deletedTopics }) =>
        activeProcess !== null || topics.length > 0 || standby || deletedTopics,
    );
}

function failureOf(mirror: MirrorDescription, nowMs: number): Pick<MirrorStatus, 'failure'> {
  const [note] = mirror.notes;
  if (note?.startsWith(FAILURE_NOTE)) return { failure: { message: note.slice(FAILURE_NOTE.length) } };
  // A graceful shutdown releases the lease.
  return mirror.holder && !isLeased(mirror, nowMs) ? { failure: { message: null } } : {};
}

function standbyStatusOf(
  { name, notes }: MirrorDescription,
  { standbys, deletedTopics = [], nowMs }: MirrorsDescription,
): Pick<MirrorStatus, 'standby' | 'deletedTopics'> {
  const cut = standbys?.find(({ mirror }) => mirror === name);
  const deleted = deletedTopics.flatMap(({ mirror, ...topic }) => (mirror === name ? topic : []));
  return {
    ...(deleted.length > 0 && { deletedTopics: deleted }),
    ...(cut && {
      standby: {
        recoveryPointSeconds: cut.isWhole ? lagSecondsOf(cut, nowMs) : null,
        problem: notes.find((note) => note.startsWith(CUT_NOTE))?.slice(CUT_NOTE.length) ?? null,
        isSealed: cut.isSealed,
        localUsers: cut.localUsers,
      },
    }),
  };
}

function topicStatusOf(topic: MirroredTopic, nowMs: number): MirroredTopicStatus {
  const { name, partitions, state, lagRecords, problem, warnings } = topic;
  if (state === MIRROR_STATE.promoted)
    return { name, partitions, state: 'promoted', lagRecords: 0, lagSeconds: 0, problem: null, warnings };
  return {
    name,
    partitions,
    state: stateOf(topic),
    lagRecords,
    lagSeconds: lagSecondsOf(topic, nowMs),
    problem: problem || null,
    warnings,
  };
}

function stateOf({ state, problem, syncedMs }: MirroredTopic): MirroredTopicStatus['state'] {
  if (state === MIRROR_STATE.promoting) return 'promoting';
  if (state === MIRROR_STATE.stopped) return 'stopped';
  if (problem !== '') return 'retrying';
  return syncedMs < 0 ? 'copying' : 'mirroring';
}
