import type { Anomaly, Commit, History, Operation, Ownership } from './history.ts';
import type { Versions } from './versions.ts';

/** Checks that a commit is not lower than one that finished before it started, unless the offset was reset. */
export function commitsGoingBack(history: History): Anomaly[] {
  const anomalies: Anomaly[] = [];
  const resets = commitsByPartition(history, ({ isReset }) => isReset === true);
  const ended = new Map<string, Commit[]>();
  for (const commit of history) {
    if (commit.type !== 'commit' || commit.outcome !== 'ok' || commit.isReset) continue;
    const key = keyOf(commit);
    const earlier = ended.get(key) ?? [];
    ended.set(key, [...earlier.filter(({ offset }) => offset > commit.offset), commit]);
    const higher = earlier.find((other) => other.offset > commit.offset && other.endedAt < commit.startedAt);
    if (higher === undefined || resets.get(key)?.some((reset) => isBetween(reset, higher, commit))) continue;
    const message = `${key}: ${higher.member} committed ${higher.offset}, then ${commit.member} ${commit.offset}`;
    anomalies.push({ rule: 'committed offset goes back', message });
  }
  return anomalies;
}

const isBetween = (reset: Commit, earlier: Commit, later: Commit) =>
  reset.startedAt <= later.endedAt && (reset.outcome === 'unknown' || reset.endedAt >= earlier.startedAt);

const keyOf = ({ group, partition }: Commit) => `${group} ${partition}`;

/** Checks that a partition's new owner starts reading exactly at the committed offset. */
export function ownersStartingElsewhere(history: History, { orders, starts }: Versions): Anomaly[] {
  const anomalies: Anomaly[] = [];
  const commits = new Map(
    [...commitsByPartition(history, () => true)].map(([key, each]) => [key, new CommitTimes(each)]),
  );
  const fresh = new Map<string, Ownership>();
  let position = -1;
  for (const operation of history) {
    position += 1;
    if (operation.type === 'assigned') {
      for (const partition of operation.partitions) fresh.set(`${operation.member} ${partition}`, operation);
    }
    if (operation.type !== 'poll') continue;
    for (const { partition, offset } of operation.records) {
      const owner = `${operation.reader} ${partition}`;
      const start = fresh.get(owner);
      if (start === undefined) continue;
      fresh.delete(owner);
      const allowed = commits.get(`${start.group} ${partition}`)?.offsetsAt(start.at) ?? [0];
      const order = orders.get(partition);
      // If unread records were deleted, the new owner starts at the log start offset.
      const before = order?.offsets[order.rankOf(offset) - 1] ?? -1;
      const isAllowed = (each: number) =>
        order?.atOrAfter(each) === offset || (offset > each && before < starts.mostAt(partition, position));
      if (allowed.some(isAllowed)) continue;
      const message = `${owner} began at ${offset}, committed was ${allowed.join(' or ')}`;
      anomalies.push({ rule: 'owner starts elsewhere', message });
    }
  }
  return anomalies;
}

function commitsByPartition(history: History, isWanted: (commit: Commit) => boolean): Map<string, Commit[]> {
  const commits = new Map<string, Commit[]>();
  for (const operation of history) {
    if (operation.type !== 'commit' || operation.outcome === 'failed' || !isWanted(operation)) continue;
    const key = keyOf(operation);
    const ofPartition = commits.get(key);
    if (ofPartition) ofPartition.push(operation);
    else commits.set(key, [operation]);
  }
  return commits;
}

/** Indexes a group's commits for one partition by time. */
class CommitTimes {
  readonly #byStart: readonly Commit[];
  /** For each index in `#byStart`, the latest end time of the commits up to that index. */
  readonly #endedBy: readonly number[];

  constructor(commits: readonly Commit[]) {
    this.#byStart = commits.toSorted((a, b) => a.startedAt - b.startedAt);
    let last = Number.NEGATIVE_INFINITY;
    this.#endedBy = this.#byStart.map(({ endedAt }) => {
      last = Math.max(last, endedAt);
      return last;
    });
  }

  /**
   * Returns the committed offsets that an owner could see at time `at`: that of every started commit that was
   * not definitely overwritten, plus 0 if no commit definitely succeeded.
   */
  offsetsAt(at: number): number[] {
    const begun = this.#countBegun(at);
    const replacedAt = this.#newestDone(begun, at)?.startedAt;
    const offsets = replacedAt === undefined ? [0] : [];
    for (let index = begun - 1; index >= 0 && (this.#endedBy[index] ?? 0) > (replacedAt ?? -1); index -= 1) {
      const { endedAt, offset } = this.#byStart[index] as Commit;
      if (endedAt > (replacedAt ?? -1)) offsets.push(offset);
    }
    return offsets;
  }

  #newestDone(begun: number, at: number): Commit | undefined {
    for (let index = begun - 1; index >= 0; index -= 1) {
      const commit = this.#byStart[index];
      if (commit?.outcome === 'ok' && commit.endedAt <= at) return commit;
    }
    return undefined;
  }

  #countBegun(at: number): number {
    let low = 0;
    let high = this.#byStart.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#byStart[middle] as Commit).startedAt <= at) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/**
 * Finds partitions that were assigned to two members in one generation, or that two members held at once
 * without the first being notified of its loss.
 */
export function twoOwners(history: History): Anomaly[] {
  const anomalies = twoInOneGeneration(history);
  const holders = new Map<string, Map<string, { overlappedBy: string | undefined }>>();
  for (const operation of history) {
    if (!isOwnership(operation)) continue;
    for (const partition of operation.partitions) {
      const key = `${operation.group} ${partition}`;
      const ofPartition = holders.get(key) ?? new Map<string, { overlappedBy: string | undefined }>();
      holders.set(key, ofPartition);
      if (operation.type === 'assigned') {
        for (const [, holder] of ofPartition) holder.overlappedBy ??= operation.member;
        ofPartition.set(operation.member, { overlappedBy: undefined });
        continue;
      }
      const held = ofPartition.get(operation.member);
      ofPartition.delete(operation.member);
      if (operation.type === 'revoked' && held?.overlappedBy !== undefined)
        anomalies.push({
          rule: 'two owners',
          message: `${key}: ${operation.member} and ${held.overlappedBy}`,
        });
    }
  }
  for (const [key, ofPartition] of holders) {
    for (const [member, { overlappedBy }] of ofPartition) {
      if (overlappedBy !== undefined)
        anomalies.push({ rule: 'two owners', message: `${key}: ${member} and ${overlappedBy}, to the end` });
    }
  }
  return anomalies;
}

function twoInOneGeneration(history: History): Anomaly[] {
  const anomalies: Anomaly[] = [];
  const ownersByGroup = new Map<string, Map<string, string>>();
  for (const operation of history) {
    if (operation.type === 'groupRemoved') ownersByGroup.delete(operation.group);
    if (operation.type !== 'assigned' || operation.generation === undefined) continue;
    const owners = ownersByGroup.get(operation.group) ?? new Map<string, string>();
    ownersByGroup.set(operation.group, owners);
    // A restarted static member rejoins in the same generation.
    const owner = operation.instance ?? operation.member;
    for (const partition of operation.partitions) {
      const key = `${operation.group} ${partition} in generation ${operation.generation}`;
      const first = owners.get(key) ?? owner;
      owners.set(key, first);
      if (first === owner) continue;
      anomalies.push({ rule: 'two owners', message: `${key}: ${first} and ${owner}` });
    }
  }
  return anomalies;
}

/** Checks that a member only returns records from partitions that it owns. */
export function readsWithoutOwning(history: History): Anomaly[] {
  const anomalies: Anomaly[] = [];
  const owned = new Map<string, Set<string>>();
  for (const operation of history) {
    if (isOwnership(operation)) {
      const ofMember = owned.get(operation.member) ?? new Set<string>();
      owned.set(operation.member, ofMember);
      for (const partition of operation.partitions)
        if (operation.type === 'assigned') ofMember.add(partition);
        else ofMember.delete(partition);
    }
    if (operation.type !== 'poll') continue;
    const ofReader = owned.get(operation.reader);
    const record = ofReader && operation.records.find(({ partition }) => !ofReader.has(partition));
    if (record === undefined) continue;
    const message = `${operation.reader} read ${record.partition} at ${record.offset}`;
    anomalies.push({ rule: 'read without owning', message });
  }
  return anomalies;
}

const isOwnership = (operation: Operation): operation is Ownership =>
  operation.type === 'assigned' || operation.type === 'revoked' || operation.type === 'lost';
