/** A broker on which the reassignment planner can place replicas. */
export interface Host {
  readonly id: number;
  readonly rack: string | null;
  /** The machine's name within the rack, or null if the node has a machine to itself. */
  readonly machine: string | null;
  /** False if the node is down or drained. */
  readonly acceptsReplicas: boolean;
  readonly isDown?: boolean;
  readonly isCordoned?: boolean;
  /** A degraded node keeps its replicas, but receives no copies. */
  readonly isDegraded?: boolean;
  /** True if a full disk is the reason why it is degraded. */
  readonly isDiskFull?: boolean;
  /** True if the node runs, but has not described its disk. It receives no copies. */
  readonly isSilent?: boolean;
  /** Without it, everything fits. */
  readonly disk?: Disk | undefined;
  /** The topics of which the node has logs, although the planner does not know them. */
  readonly unknownTopics?: readonly string[];
}

interface Disk {
  /** Nodes with the same volume share its room. */
  readonly volume: string;
  /** The bytes that may still be copied to the volume. It is negative if the volume is above the ceiling. */
  readonly roomBytes: number;
  /** Like `roomBytes`, for the replicas of dead nodes, whose ceiling is never below the default. */
  readonly replacementRoomBytes?: number;
  /** The bytes by which the volume stays above the ceiling once its removed logs have been deleted. */
  readonly excessBytes: number;
  /** The size of the removed logs, which are deleted after `limits.trashDelayMs`. */
  readonly trashBytes?: number;
  /** True if less than half of the space above the ceiling for dead nodes' replicas is left. */
  readonly isNearlyFull?: boolean;
}

/** A partition with its replicas, preferred leader first, and the size of one replica. */
export interface PlacedPartition {
  readonly topic: string;
  readonly partition: number;
  readonly replicas: readonly number[];
  readonly sizeBytes: number;
  /** The queue to which the topic belongs. */
  readonly queue?: string | undefined;
  /** True for the one partition of a queue whose leader counts as its owner. */
  readonly ownsQueue?: boolean;
  /** The queue whose jobs of high or low priority the topic holds. */
  readonly priorityOf?: string | undefined;
  readonly isOffline?: boolean;
  /** The further replicas that remain until a move in progress completes. */
  readonly removing?: readonly number[] | undefined;
  /** The replicas before the move in progress, if there is one. */
  readonly original?: readonly number[] | undefined;
  /** The bytes that the new replicas of that move still lack. */
  readonly lackingBytes?: number;
  readonly isr?: readonly number[];
}

/** A partition whose replicas are being planned. */
export interface Planned {
  readonly from: PlacedPartition;
  readonly replicas: number[];
}

/** The failure domains of a node. */
interface FailureDomain {
  readonly rack: string;
  /** A machine identifier that is unique across racks. */
  readonly machine: string;
}

/** The penalty for sharing a machine. It outweighs any number of replicas that share a rack. */
export const SAME_MACHINE = 1000;

/** A machine without a rack counts as a rack of its own. Otherwise the few nodes with a rack would get all the data. */
export function domainOf({ id, rack, machine }: Pick<Host, 'id' | 'rack' | 'machine'>): FailureDomain {
  const name = JSON.stringify(machine === null ? id : [rack, machine]);
  return { rack: rack === null ? name : `rack ${rack}`, machine: name };
}

export const machineCount = (hosts: readonly Host[]): number =>
  new Set(hosts.map((host) => domainOf(host).machine)).size;

/** Smaller partitions are balanced by their number, because their size says little about their load. */
const LARGE_BYTES = 2 ** 20;

/** Returns the bytes with which a replica counts. */
export const weightOf = ({ from: { sizeBytes } }: Planned): number =>
  sizeBytes < LARGE_BYTES ? 0 : sizeBytes;

/** True if a node has the partition's data already, so that giving it a replica copies nothing. */
export const holds = ({ replicas, removing }: PlacedPartition, id: number): boolean =>
  replicas.includes(id) || removing?.includes(id) === true;

/** A mutable model of replica placement, which the planner changes one replica at a time. */
export class Layout {
  readonly planned: readonly Planned[];
  readonly #hosts: readonly Host[];
  readonly #domains: ReadonlyMap<number, FailureDomain>;
  /**
   * The partitions with a planned replica on each node, by node id and then by topic. This index saves
   * scanning all partitions, possibly tens of thousands, for every move.
   */
  readonly #held = new Map<number, Map<string, Set<Planned>>>();
  readonly #bytes = new Map<number, number>();
  readonly #loads = new Map<number, number>();
  readonly #hostsById: ReadonlyMap<number, Host>;
  /** The bytes that the plan copies to each volume. */
  readonly #incoming = new Map<string, number>();
  /** The partitions that `replace` has given a node that they did not have. */
  readonly #replaced = new Set<Planned>();
  readonly #movesMax: number;

  constructor(
    partitions: readonly PlacedPartition[],
    hosts: readonly Host[],
    movesMax = Number.POSITIVE_INFINITY,
  ) {
    this.#movesMax = movesMax;
    this.#hosts = hosts;
    this.#hostsById = new Map(hosts.map((host) => [host.id, host]));
    this.#domains = new Map(hosts.map((host) => [host.id, domainOf(host)]));
    this.planned = partitions.map((from) => ({ from, replicas: [...from.replicas] }));
    for (const each of this.planned) for (const id of each.replicas) this.#count(each, id, 1);
  }

  /** True if the plan is as large as it may be. Nothing fits any more, which ends every search. */
  get isFull(): boolean {
    return this.#replaced.size >= this.#movesMax;
  }

  /** Returns the nodes that accept new replicas, least loaded first. */
  eligibleHosts(): Host[] {
    return this.#hosts
      .filter(({ acceptsReplicas }) => acceptsReplicas)
      .sort((a, b) => this.load(a.id) - this.load(b.id) || a.id - b.id);
  }

  /** Returns the number of replicas that a node holds in the planned layout. */
  load(id: number): number {
    return this.#loads.get(id) ?? 0;
  }

  /** Returns the total size of a node's large replicas in the planned layout. */
  bytes(id: number): number {
    return this.#bytes.get(id) ?? 0;
  }

  /**
   * True if a node has room for a replica. The space that the plan frees does not count, because all moves run at
   * once, and a replica is deleted only when its move has completed.
   */
  fits({ from }: Planned, id: number): boolean {
    if (this.isFull) return false;
    const { disk, isDegraded, isSilent } = this.#hostsById.get(id) ?? {};
    // A replica that the plan has taken off a volume above the ceiling must not return.
    if (holds(from, id)) return !disk?.excessBytes;
    if (isDegraded || isSilent) return false;
    return !disk || from.sizeBytes <= disk.roomBytes - (this.#incoming.get(disk.volume) ?? 0);
  }

  /** Returns the partitions that have a planned replica on a node, by topic. */
  heldBy(id: number): ReadonlyMap<string, ReadonlySet<Planned>> {
    return this.#held.get(id) ?? new Map();
  }

  topicLoad(topic: string, id: number): number {
    return this.#held.get(id)?.get(topic)?.size ?? 0;
  }

  /** Counts the distinct racks and machines of the replicas. A higher count means better fault isolation. */
  spread(replicas: readonly number[]): number {
    const domains = replicas.map((id) => this.#domainOf(id));
    return (
      new Set(domains.map(({ rack }) => rack)).size + new Set(domains.map(({ machine }) => machine)).size
    );
  }

  /**
   * Returns the penalty for placing a replica of a partition on node `id`. Each other replica adds
   * `SAME_MACHINE` if it is on the same machine, or 1 if it is only in the same rack.
   */
  colocationPenalty({ replicas }: Planned, id: number, except?: number): number {
    const domain = this.#domainOf(id);
    let count = 0;
    for (const other of replicas) {
      if (other === id || other === except) continue;
      const { rack, machine } = this.#domainOf(other);
      if (machine === domain.machine) count += SAME_MACHINE;
      else if (rack === domain.rack) count += 1;
    }
    return count;
  }

  #domainOf(id: number): FailureDomain {
    return this.#domains.get(id) ?? domainOf({ id, rack: null, machine: null });
  }

  /**
   * Chooses the node for a new replica, optionally replacing the replica on `instead`. It prefers an unused
   * rack or at least an unused machine, then the fewest bytes (for a large replica), the fewest replicas in total,
   * and the fewest of this topic. Returns undefined if every eligible node already has a replica, or has no room.
   */
  bestHost(planned: Planned, instead?: number, { ignoresRoom = false } = {}): number | undefined {
    let best: { readonly id: number; readonly costs: readonly number[] } | undefined;
    for (const { id, acceptsReplicas } of this.#hosts) {
      if (!acceptsReplicas || planned.replicas.includes(id)) continue;
      if (!ignoresRoom && !this.fits(planned, id)) continue;
      const colocationPenalty = this.colocationPenalty(planned, id, instead);
      const bytes = weightOf(planned) > 0 ? this.bytes(id) : 0;
      const costs = [colocationPenalty, bytes, this.load(id), this.topicLoad(planned.from.topic, id), id];
      if (!best || compare(costs, best.costs) < 0) best = { id, costs };
    }
    return best?.id;
  }

  add(planned: Planned, id: number): void {
    planned.replicas.push(id);
    this.#count(planned, id, 1);
  }

  remove(planned: Planned, id: number): void {
    planned.replicas.splice(planned.replicas.indexOf(id), 1);
    this.#count(planned, id, -1);
  }

  /**
   * Replaces a replica at the same index, so the replacement of a preferred leader becomes the preferred
   * leader.
   */
  replace(planned: Planned, id: number, by: number): void {
    planned.replicas[planned.replicas.indexOf(id)] = by;
    this.#count(planned, id, -1);
    this.#count(planned, by, 1);
    if (planned.replicas.every((each) => planned.from.replicas.includes(each)))
      this.#replaced.delete(planned);
    else this.#replaced.add(planned);
  }

  #count(planned: Planned, id: number, change: 1 | -1): void {
    const { topic } = planned.from;
    const held = this.#held.get(id) ?? new Map<string, Set<Planned>>();
    const ofTopic = held.get(topic) ?? new Set();
    this.#held.set(id, held.set(topic, ofTopic));
    if (change === 1) ofTopic.add(planned);
    else ofTopic.delete(planned);
    this.#bytes.set(id, this.bytes(id) + change * weightOf(planned));
    this.#loads.set(id, this.load(id) + change);
    const volume = this.#hostsById.get(id)?.disk?.volume;
    if (volume !== undefined && !holds(planned.from, id))
      this.#incoming.set(volume, (this.#incoming.get(volume) ?? 0) + change * planned.from.sizeBytes);
  }
}

/** Compares two lists element by element. */
export function compare(a: readonly number[], b: readonly number[]): number {
  const at = a.findIndex((value, i) => value !== b[i]);
  return at < 0 ? 0 : (a[at] ?? 0) - (b[at] ?? 0);
}
