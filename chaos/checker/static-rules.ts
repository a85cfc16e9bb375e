/** Rules for static members (KIP-345): an instance id keeps its partitions and has one process at a time. */
import type { Anomaly, Commit, History, Operation, Ownership } from './history.ts';

type OfStatic = Ownership & { readonly instance: string };

const isOfStatic = (operation: Operation): operation is OfStatic =>
  'instance' in operation && operation.instance !== undefined;

/** The process that holds an instance id. `awaySince` is the time at which it released its last partition. */
interface Holder {
  readonly member: string;
  readonly partitions: Set<string>;
  awaySince: number;
}

/** Tracks the instance ids of one group and their partitions. */
class Instances {
  /** Undefined while membership can change, in which case partitions may move. */
  awayMsMax: number | undefined;
  readonly #holders = new Map<string, Holder>();
  /** The instance id that last owned each partition. */
  readonly #owners = new Map<string, string>();

  gaveUp({ instance, member, partitions, at }: OfStatic): void {
    const holder = this.#holders.get(instance);
    if (holder?.member !== member) return;
    for (const partition of partitions) holder.partitions.delete(partition);
    if (holder.partitions.size === 0) holder.awaySince = Math.min(holder.awaySince, at);
  }

  /** Records an assignment. Returns the partitions that should not have moved, each with its previous owner. */
  got({ instance, member, partitions, at }: OfStatic): [partition: string, from: string][] {
    const { awayMsMax = 0 } = this;
    if ([...this.#holders.values()].some(({ awaySince }) => at - awaySince >= awayMsMax))
      this.awayMsMax = undefined;
    const moved = partitions.flatMap((partition): [string, string][] => {
      const before = this.#owners.get(partition) ?? instance;
      this.#owners.set(partition, instance);
      if (before === instance) return [];
      // If the previous owner still holds the partition, it did not restart but was unreachable for too long.
      if (this.#holders.get(before)?.partitions.has(partition)) this.awayMsMax = undefined;
      return [[partition, before]];
    });
    const known = this.#holders.get(instance);
    const kept = known?.member === member ? known.partitions : [];
    const all = new Set([...kept, ...partitions]);
    this.#holders.set(instance, { member, partitions: all, awaySince: Number.POSITIVE_INFINITY });
    return this.awayMsMax === undefined ? [] : moved;
  }
}

/**
 * Checks that restarts of static members do not move partitions. The check stops once a member has been away
 * too long, because its partitions may then be reassigned.
 */
export function movedByRestarts(history: History): Anomaly[] {
  const anomalies: Anomaly[] = [];
  const groups = new Map<string, Instances>();
  for (const operation of history) {
    if (operation.type !== 'settled' && !isOfStatic(operation)) continue;
    const { group } = operation;
    const names = groups.get(group) ?? new Instances();
    groups.set(group, names);
    if (operation.type === 'settled') names.awayMsMax = operation.awayMsMax;
    else if (operation.type !== 'assigned') names.gaveUp(operation);
    else
      for (const [partition, from] of names.got(operation)) {
        const message = `${group} ${partition}: from ${from} to ${operation.instance}`;
        anomalies.push({ rule: 'moved by a restart', message });
      }
  }
  return anomalies;
}

/** Checks that a process cannot commit after another process has taken over its instance id. */
export function commitsOfFenced(history: History): Anomaly[] {
  const anomalies: Anomaly[] = [];
  const names = new Map<string, string>();
  const takeovers = new Map<string, OfStatic[]>();
  const commits: Commit[] = [];
  for (const operation of history) {
    if (operation.type === 'commit' && operation.outcome === 'ok') commits.push(operation);
    if (!isOfStatic(operation) || operation.type !== 'assigned') continue;
    const name = `${operation.group} ${operation.instance}`;
    names.set(operation.member, name);
    const ofName = takeovers.get(name) ?? [];
    takeovers.set(name, ofName);
    ofName.push(operation);
  }
  for (const { member, partition, startedAt } of commits) {
    const name = names.get(member) ?? '';
    const holder = takeovers
      .get(name)
      ?.findLast(({ at, member: other }) => at < startedAt || (at === startedAt && other === member));
    if (holder === undefined || holder.member === member) continue;
    const message = `${name}, ${partition}: ${member}, after ${holder.member} had taken over`;
    anomalies.push({ rule: 'fenced member commits', message });
  }
  return anomalies;
}
