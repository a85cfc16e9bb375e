import type { Admin } from '../../client/node.ts';

/**
 * Checks that a group is empty. A consumer with a manual assignment can commit only for an empty group.
 * @throws Error if the group has members
 */
export async function checkUnused(admin: Admin, group: string): Promise<void> {
  const isThere = (await admin.listGroups()).some(({ groupId }) => groupId === group);
  const [described] = isThere ? await admin.describeGroups([group]) : [];
  if (described === undefined || described.members.length === 0) return;
  throw new Error(
    `group "${group}" has members, which share the partitions: stop them first, or omit --partition or --group`,
  );
}

/** The consumer method that `GroupProgress` needs to find the command's own group member id. */
interface Member {
  groupMetadata(): { readonly memberId: string } | undefined;
}

/** After this many polls of the committed offsets, the command prints why it is still waiting. */
const POLLS_BEFORE_NOTICE = 10;

/** Tracks the progress of the other members of a group through their committed offsets. */
export class GroupProgress {
  readonly #admin: Admin;
  readonly #group: string;
  readonly #topic: string;
  readonly #note: (text: string) => void;
  #polls = 0;

  constructor(admin: Admin, group: string, topic: string, note: (text: string) => void) {
    this.#admin = admin;
    this.#group = group;
    this.#topic = topic;
    this.#note = note;
  }

  /** Fetches the group's committed offsets for the topic, keyed by partition. */
  async committed(): Promise<Map<number, number>> {
    this.#polls++;
    if (this.#polls === POLLS_BEFORE_NOTICE) {
      this.#note(`the other members of group "${this.#group}" have not committed all of ${this.#topic} yet`);
    }
    const committed = await this.#admin.fetchOffsets(this.#group);
    return new Map(
      committed
        .filter(({ topic }) => topic === this.#topic)
        .map(({ partition, offset }) => [partition, offset]),
    );
  }

  /**
   * Returns the group's committed offsets by partition, or an empty map until this consumer is a member of
   * the stable group. Before then, it may still be assigned any partition and must read it from the `--from`
   * position, so an old commit must not mark that partition as finished.
   */
  async committedOnceStable(member: Member): Promise<Map<number, number>> {
    const [group] = await this.#admin.describeGroups([this.#group]);
    const memberId = member.groupMetadata()?.memberId;
    const isIn = group?.members.some((each) => each.memberId === memberId);
    return isIn && group?.state === 'Stable' ? this.committed() : new Map();
  }
}
