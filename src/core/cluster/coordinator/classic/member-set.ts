import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { ClassicMember } from './member.ts';

/** The fields that identify a member in a request. */
export interface MemberIdentity {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
}

/** The members of a classic group, in join order. */
export class MemberSet implements Iterable<ClassicMember> {
  readonly #members = new Map<string, ClassicMember>();

  constructor(members: Iterable<ClassicMember> = []) {
    for (const member of members) this.put(member);
  }

  get size(): number {
    return this.#members.size;
  }

  get first(): ClassicMember | undefined {
    return this.#members.values().next().value;
  }

  [Symbol.iterator](): Iterator<ClassicMember> {
    return this.#members.values();
  }

  get(memberId: string): ClassicMember | undefined {
    return this.#members.get(memberId);
  }

  put(member: ClassicMember): void {
    this.#members.set(member.memberId, member);
  }

  delete(memberId: string): void {
    this.#members.delete(memberId);
  }

  find(test: (member: ClassicMember) => boolean): ClassicMember | undefined {
    for (const member of this) if (test(member)) return member;
    return undefined;
  }

  filter(test: (member: ClassicMember) => boolean): ClassicMember[] {
    return [...this].filter(test);
  }

  every(test: (member: ClassicMember) => boolean): boolean {
    return this.find((member) => !test(member)) === undefined;
  }

  /** Finds a static member by its instance id (KIP-345). */
  static(instanceId: string | null): ClassicMember | undefined {
    return instanceId === null ? undefined : this.find((member) => member.instanceId === instanceId);
  }

  /**
   * Returns the member that a request identifies.
   * @throws KafkaError FENCED_INSTANCE_ID if another member now has the instance id, or UNKNOWN_MEMBER_ID
   */
  named({ memberId, groupInstanceId }: MemberIdentity): ClassicMember {
    const holder = this.static(groupInstanceId);
    if (holder && holder.memberId !== memberId)
      throw new KafkaError(
        'FENCED_INSTANCE_ID',
        `the instance id ${groupInstanceId} now belongs to member ${holder.memberId}`,
      );
    const member = this.#members.get(memberId);
    if (!member || (groupInstanceId !== null && !holder)) throw new KafkaError('UNKNOWN_MEMBER_ID');
    return member;
  }

  /** Returns the largest rebalance timeout of any member. */
  rebalanceTimeoutMs(): number {
    return Math.max(0, ...Array.from(this, ({ rebalanceTimeoutMs }) => rebalanceTimeoutMs));
  }
}
