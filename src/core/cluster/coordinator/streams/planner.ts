/**
 * Decides when a streams group needs a new target assignment, and computes it from the stored group and the
 * members' reports. Reports change constantly and are only hints, so they are kept in memory.
 */

import { parseStreamsConfig } from '../../metadata/group-config.ts';
import { settingsOf } from '../../metadata/group-settings.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import type { MetadataRecord } from '../../metadata/records.ts';
import type { GroupImage, StreamsTopology } from '../../metadata/sections/groups.ts';
import { NO_PARTITIONS, type PartitionKey, sameKeys } from '../partitions.ts';
import { type AssignorConfig, assignTasks, type Candidate, type Reporting, type Task } from './assignor.ts';
import {
  allTolerateGrowth,
  isEquivalent,
  sourcesOfMember,
  storesMembers,
  streamsMemberOf,
  topologiesOf,
} from './members.ts';
import { partitionsOf, type TaskId, taskCountOf, taskId, tasksOf, toTaskIds, toTasks } from './tasks.ts';
import { resolveTopology, type TaskSource } from './topology.ts';

/** The client tag with which `odradek/streams` requests standby replicas. */
const STANDBY_TAG = 'odradek.standby.replicas';

/** The copies that a member last reported as owned, and its changelog offsets. */
export interface Report {
  readonly reporting: Reporting;
  readonly standby: ReadonlySet<TaskId> | undefined;
  readonly warmup: ReadonlySet<TaskId> | undefined;
  readonly offsets: ReadonlyMap<TaskId, number>;
  readonly endOffsets: ReadonlyMap<TaskId, number>;
  /** The offset of each warm-up task without a known end, and the time at which it was reached. */
  readonly progress?: ReadonlyMap<TaskId, { readonly offset: number; readonly sinceMs: number }>;
}

/** The working copy of a group, which includes the changes of the request in progress. */
interface Group {
  readonly groupId: string;
  readonly members: ReadonlyMap<string, { readonly rackId: string | null }>;
  target(memberId: string): ReadonlySet<PartitionKey>;
}

interface Plan {
  /** The source partitions of each member's active tasks. */
  readonly targets: ReadonlyMap<string, ReadonlySet<PartitionKey>>;
  /** The changes to the topology and to the members' standby and warm-up tasks. */
  readonly records: readonly MetadataRecord[];
}

export class TaskPlanner {
  readonly #reports = new Map<string, Map<string, Report>>();
  /** The topics and configs that each topology's assignment reflects from the given group epoch on. */
  readonly #checked = new WeakMap<StreamsTopology, { readonly inputs: string; readonly epoch: number }>();
  /** The time at which each group in its initial rebalance delay got its first member. */
  readonly #delayedSinceMs = new Map<string, number>();

  /** Withholds the tasks of a group until `remainingDelayMs` or `endDelay` ends the delay. */
  startDelay(groupId: string, nowMs: number): void {
    this.#delayedSinceMs.set(groupId, nowMs);
  }

  /** Returns what is left of a group's initial rebalance delay of `delayMs`, and ends the delay at 0. */
  remainingDelayMs(groupId: string, delayMs: number, nowMs: number): number {
    const sinceMs = this.#delayedSinceMs.get(groupId) ?? Number.NEGATIVE_INFINITY;
    const remainingMs = Math.max(0, Math.ceil(sinceMs + delayMs - nowMs));
    if (remainingMs === 0) this.endDelay(groupId);
    return remainingMs;
  }

  isDelayed(groupId: string): boolean {
    return this.#delayedSinceMs.has(groupId);
  }

  endDelay(groupId: string): void {
    this.#delayedSinceMs.delete(groupId);
  }

  reportOf(groupId: string, memberId: string): Report | undefined {
    return this.#reports.get(groupId)?.get(memberId);
  }

  /** Replaces or removes a member's report. */
  setReport(groupId: string, memberId: string, report: Report | undefined): void {
    const reports = this.#reports.get(groupId) ?? new Map<string, Report>();
    if (report) reports.set(memberId, report);
    else reports.delete(memberId);
    if (reports.size > 0) this.#reports.set(groupId, reports);
    else this.#reports.delete(groupId);
  }

  /** Forgets the reports and delays of an earlier term. */
  reset(): void {
    this.#reports.clear();
    this.#delayedSinceMs.clear();
  }

  /** Makes the next heartbeat check the assignment, because a member's process, tags or topology changed. */
  invalidate(topology: StreamsTopology): void {
    this.#checked.delete(topology);
  }

  /** True if changed topics or configs, or a finished warm-up of this member, lead to another assignment. */
  isStale(image: MetadataImage, stored: GroupImage, group: Group, memberId: string): boolean {
    if (!stored.topology) return false;
    const { sources, status } = resolveTopology(stored.topology, image, allTolerateGrowth(stored));
    const config = configOf(image, stored, group);
    const isDelayed = this.#delayedSinceMs.has(stored.id);
    const inputs = JSON.stringify([
      config,
      isDelayed,
      status.length,
      sources.map(({ counts }) => [...counts]),
    ]);
    const checked = this.#checked.get(stored.topology);
    const offsets = this.reportOf(stored.id, memberId)?.offsets;
    const hasCaughtUp = [...toTaskIds(streamsMemberOf(stored, memberId).targetCopies.warmupTasks)].some(
      (id) => {
        const endOffset = this.#endOffsetOf(stored.id, id);
        return endOffset !== undefined && endOffset - (offsets?.get(id) ?? 0) <= config.acceptableRecoveryLag;
      },
    );
    if (!hasCaughtUp && checked?.inputs === inputs && checked.epoch <= stored.groupEpoch) return false;
    const { targets, records } = this.plan(image, stored, group);
    const isStale =
      records.length > 0 || [...targets].some(([id, keys]) => !sameKeys(keys, group.target(id)));
    this.#checked.set(stored.topology, { inputs, epoch: stored.groupEpoch + (isStale ? 1 : 0) });
    return isStale;
  }

  /** Computes the target assignment for the members of `group`, the working copy of `stored`. */
  plan(image: MetadataImage, stored: GroupImage, group: Group): Plan {
    const { groupId } = group;
    for (const memberId of this.#reports.get(groupId)?.keys() ?? [])
      if (!group.members.has(memberId)) this.setReport(groupId, memberId, undefined);
    const members = [...group.members.keys()].sort().map((memberId) => streamsMemberOf(stored, memberId));
    // The newest topology that a member runs applies, so stopping the upgraded members undoes an upgrade. An
    // empty group keeps its topology, from which admin tools learn its internal topics.
    const epochs = new Set(members.map(({ topologyEpoch }) => topologyEpoch));
    const inUse = topologiesOf(stored).filter(({ epoch }) => epochs.has(epoch));
    const [topology = storesMembers(image) ? stored.topology : null, ...earlier] = inUse;
    const records: MetadataRecord[] = [];
    if (topology !== stored.topology || earlier.length !== stored.earlierTopologies.length)
      records.push({ type: 'GroupTopology', groupId, topology, earlier });
    const targets = new Map<string, ReadonlySet<PartitionKey>>();
    if (members.length === 0) this.endDelay(groupId);
    if (!topology || members.length === 0) return { targets, records };

    const { sources, status } = resolveTopology(topology, image, allTolerateGrowth(stored));
    const isReady = status.length === 0 && !this.#delayedSinceMs.has(groupId);
    const candidates = members.map(({ memberId, processId, topologyEpoch, targetCopies }): Candidate => {
      const isStale = topologyEpoch !== topology.epoch;
      const runnable = isStale ? unchanged(sources, sourcesOfMember(image, stored, memberId)) : sources;
      return {
        memberId,
        processId,
        rackId: group.members.get(memberId)?.rackId ?? null,
        isStale,
        previous: {
          active: toTaskIds(tasksOf(group.target(memberId), runnable)),
          standby: toTaskIds(targetCopies.standbyTasks),
          warmup: toTaskIds(targetCopies.warmupTasks),
        },
        reporting: this.reportOf(groupId, memberId)?.reporting,
        offsets: this.reportOf(groupId, memberId)?.offsets ?? new Map(),
      };
    });
    const tasks = isReady ? sources.flatMap((source) => this.#tasksOf(groupId, source)) : [];
    for (const [memberId, roles] of assignTasks(candidates, tasks, configOf(image, stored, group))) {
      const member = streamsMemberOf(stored, memberId);
      // Members with an earlier topology keep working while the topics of the new one are being created.
      if (!isReady && member.topologyEpoch !== topology.epoch) {
        targets.set(memberId, group.target(memberId));
        continue;
      }
      targets.set(memberId, isReady ? partitionsOf(toTasks(roles.active), sources) : NO_PARTITIONS);
      const targetCopies = { standbyTasks: toTasks(roles.standby), warmupTasks: toTasks(roles.warmup) };
      if (!isEquivalent(targetCopies, member.targetCopies))
        records.push({ type: 'StreamsMember', groupId, ...member, targetCopies });
    }
    return { targets, records };
  }

  #tasksOf(groupId: string, source: TaskSource): Task[] {
    const { subtopologyId, isStateful } = source;
    return Array.from({ length: taskCountOf(source) }, (_, partition) => {
      const id = taskId(subtopologyId, partition);
      return { id, subtopologyId, isStateful, endOffset: this.#endOffsetOf(groupId, id) };
    });
  }

  #endOffsetOf(groupId: string, id: TaskId): number | undefined {
    let highest = -1;
    for (const { endOffsets } of this.#reports.get(groupId)?.values() ?? [])
      highest = Math.max(highest, endOffsets.get(id) ?? -1);
    return highest < 0 ? undefined : highest;
  }
}

function configOf(image: MetadataImage, stored: GroupImage, group: Group): AssignorConfig {
  let requested = 0;
  for (const memberId of group.members.keys()) {
    const tag = stored.streamsMembers.get(memberId)?.clientTags.find(({ key }) => key === STANDBY_TAG);
    requested = Math.max(requested, Number.parseInt(tag?.value ?? '', 10) || 0);
  }
  const own = image.groupConfigs.get(stored.id)?.overrides;
  const config = parseStreamsConfig(settingsOf(image, stored.id), own, requested);
  return storesMembers(image) ? config : { ...config, standbyReplicas: 0, warmupReplicas: 0 };
}

/** Returns the subtopologies that have the same id and source topics in an earlier topology. */
function unchanged(sources: readonly TaskSource[], earlier: readonly TaskSource[]): TaskSource[] {
  const topicIds = new Map(earlier.map(({ subtopologyId, counts }) => [subtopologyId, [...counts.keys()]]));
  return sources.filter(({ subtopologyId, counts }) =>
    isEquivalent(topicIds.get(subtopologyId), [...counts.keys()]),
  );
}
