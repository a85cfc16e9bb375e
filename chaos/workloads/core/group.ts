import type { MetadataImage } from '../../../src/core/cluster/metadata/image.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';
import { ClassicMember } from './classic-member.ts';
import { GroupMember } from './group-member.ts';

/** A consumer group on the main topic. `pauseMs` is the poll timeout. */
export const group: WorkloadKind = {
  name: 'group',
  pausesMs: [0, 300, 2000, 2000],
  start: (context) => new Group(context, { name: 'readers', members: 2 }),
};

export interface GroupOptions {
  readonly name: string;
  /** The initial number of members. */
  readonly members: number;
  /** The group protocols, given to members round-robin. Defaults to the consumer protocol (KIP-848). */
  readonly protocols?: readonly Protocol[];
  /** Gives each member a `group.instance.id` (KIP-345). */
  readonly isStatic?: boolean;
}

export type Protocol = 'consumer' | 'classic';
type Member = GroupMember | ClassicMember;

const TWIN = 'twin-of-';

/** The members of a group of the main topic, each on a machine of its own. */
export class Group implements Workload {
  readonly #context: WorkloadContext;
  readonly #name: string;
  readonly #protocols: readonly Protocol[];
  readonly #isStatic: boolean;
  readonly #members: Member[] = [];
  readonly #leaving = new Set<Member>();
  #joined = 0;

  constructor(context: WorkloadContext, options: GroupOptions) {
    const { name, members, protocols = ['consumer'], isStatic = false } = options;
    this.#protocols = protocols;
    this.#isStatic = isStatic;
    this.#context = context;
    this.#name = name;
    for (let count = members; count > 0; count -= 1) this.join();
  }

  get killable(): readonly { crash(): void }[] {
    return this.#members.map((_, index) => ({ crash: () => this.#crash(index) }));
  }

  get size(): number {
    return this.#members.length;
  }

  /** Does nothing: the members keep running so that the group can stabilize. */
  stop(): void {}

  /** Adds a member on a new machine. */
  join(): void {
    this.#members.push(this.#member(`${this.#name}-${this.#joined}`));
    this.#joined += 1;
  }

  /** Makes a member commit and leave the group. */
  leave(index: number): void {
    const [member] = this.#members.splice(index, 1);
    if (!member) return;
    this.#leaving.add(member);
    member.leave();
  }

  /** Restarts a static member gracefully. */
  restart(index: number): void {
    this.#members[index]?.leave();
  }

  /** Starts a second process with a static member's instance id. One of the two must be fenced. */
  twin(index: number): void {
    const name = this.#members[index]?.machineName;
    if (name === undefined) return;
    const other = name.startsWith(TWIN) ? name.slice(TWIN.length) : TWIN + name;
    if (!this.#members.some(({ machineName }) => machineName === other))
      this.#members.push(this.#member(other));
  }

  /** Lists the reasons why the group is not stable yet, such as a partition without exactly one owner. */
  waitingFor(): string[] {
    const { topic } = this.#context;
    const image = this.#context.image();
    const group = image.groups.get(this.#name);
    if (!group) return [`the group ${this.#name} waits to be formed`];
    const reasons = [...this.#leaving].map(({ name }) => `${name} waits to leave its group`);
    if (group.members.size !== this.#members.length)
      reasons.push(`${this.#name} has ${group.members.size} members instead of ${this.#members.length}`);
    reasons.push(...this.#unowned(image, topic.name));
    for (const { memberId, memberEpoch, partitionsPendingRevocation } of group.members.values()) {
      if (partitionsPendingRevocation.length > 0)
        reasons.push(`member ${memberId} has yet to give up partitions`);
      else if (memberEpoch !== group.groupEpoch)
        reasons.push(`member ${memberId} waits in epoch ${memberEpoch} for ${group.groupEpoch}`);
    }
    return reasons;
  }

  #unowned(image: MetadataImage, topicName: string): string[] {
    const owned = this.#members.flatMap((member) => member.owned);
    return (image.topicByName(topicName)?.partitions ?? []).flatMap(({ partition }) => {
      const name = `${topicName}-${partition}`;
      const count = owned.filter((each) => each === name).length;
      return count === 1 ? [] : [`${name} has ${count} owners in the group ${this.#name}`];
    });
  }

  #member(machine: string): Member {
    const number = Number(machine.slice(machine.lastIndexOf('-') + 1));
    const protocol = this.#protocols[number % this.#protocols.length];
    const kind = protocol === 'classic' ? ClassicMember : GroupMember;
    const instance = this.#isStatic ? `${this.#name}-${number}` : null;
    const member = new kind(this.#context, this.#context.machine(machine), this.#name, instance);
    void member.ended.then(() => this.#onEnded(member));
    return member;
  }

  #crash(index: number): void {
    const member = this.#members[index];
    if (!member) return;
    member.crash();
    this.#replace(index, member);
  }

  /** Handles a member's exit, and restarts it unless it left the group permanently. */
  #onEnded(member: Member): void {
    this.#leaving.delete(member);
    const index = this.#members.indexOf(member);
    if (index < 0) return;
    this.#context.machine(member.machineName).machine.processCrash();
    this.#replace(index, member);
  }

  /** Restarts a member, unless a process on another machine now has its instance id. */
  #replace(index: number, { machineName, instance }: Member): void {
    this.#context.machine(machineName).machine.restart();
    const isTaken = this.#members.some((other, at) => at !== index && other.instance === instance);
    if (instance !== null && isTaken) this.#members.splice(index, 1);
    else this.#members[index] = this.#member(machineName);
  }
}
