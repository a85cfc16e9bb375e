/** Matches a member's event line. GroupMembers.java documents the format. */
const EVENT = /^(\S+) (assigned|revoked|lost|read|committed|uncommitted|failed|closed) ?(.*)$/;

/** Collects the events that the members of one group report, and checks them as they arrive. */
export class GroupHistory {
  /** The partitions of each member. */
  readonly owned = new Map<string, Set<number>>();
  /** The values that were read. */
  readonly read = new Set<string>();
  /** The number of assignments that each member has received. */
  readonly assignments = new Map<string, number>();
  /** Records that were read again after their commit, and members that failed. */
  readonly faults: string[] = [];
  readonly #committed = new Map<number, number>();

  add(line: string): void {
    const [, member = '', event = '', about = ''] = EVENT.exec(line) ?? [];
    const words = about === '' ? [] : about.split(' ');
    const owned = this.owned.get(member) ?? new Set();
    switch (event) {
      case 'assigned':
        this.assignments.set(member, (this.assignments.get(member) ?? 0) + 1);
        this.owned.set(member, owned);
        for (const partition of words) owned.add(Number(partition));
        break;
      case 'revoked':
      case 'lost':
        for (const partition of words) owned.delete(Number(partition));
        break;
      case 'read':
        this.#onRead(line, words);
        break;
      case 'committed':
        for (const [partition, offset] of words.map(numbersOf)) this.#committed.set(partition, offset);
        break;
      case 'failed':
        this.faults.push(line);
        break;
      case 'closed':
        this.owned.delete(member);
    }
  }

  /** All owned partitions, sorted. A partition with two owners appears twice. */
  get shared(): number[] {
    return [...this.owned.values()].flatMap((partitions) => [...partitions]).sort((a, b) => a - b);
  }

  #onRead(line: string, [position = '', value = '']: readonly string[]): void {
    const [partition, offset] = numbersOf(position);
    const committed = this.#committed.get(partition) ?? 0;
    if (offset < committed) this.faults.push(`${line}, although ${committed} was committed`);
    this.read.add(value);
  }
}

function numbersOf(position: string): readonly [partition: number, offset: number] {
  const [partition, offset] = position.split(':').map(Number);
  return [partition ?? Number.NaN, offset ?? Number.NaN];
}
