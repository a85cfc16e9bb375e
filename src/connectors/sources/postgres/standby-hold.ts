/**
 * Decides how far the slot may be confirmed. PostgreSQL discards the WAL before a confirmed position, so with a standby
 * cluster that must wait until a forced promotion would keep the position. It performs no I/O.
 */

/** A later commit can replace the newest one, because its position includes that one's. */
const COMMITS_MAX = 256;

interface Commit {
  readonly lsn: bigint;
  /** An offset of the state topic that is at or after the commit's state record. */
  readonly offset: number;
}

export class StandbyHold {
  readonly #bytesMax: bigint;
  /** The commits that the standby is not known to have, oldest first. */
  readonly #commits: Commit[] = [];
  #stored: bigint;
  #confirmable: bigint;
  #isReleased = false;
  /** The offset of the last commit that was confirmed without the standby. */
  #releasedOffset = -1;

  /** `from` is the position of the slot. */
  constructor(from: bigint, bytesMax: number) {
    this.#stored = from;
    this.#confirmable = from;
    this.#bytesMax = BigInt(bytesMax);
  }

  get confirmable(): bigint {
    return this.#confirmable;
  }

  get heldBytes(): number {
    return Number(this.#stored - this.#confirmable);
  }

  /** True while the slot is ahead of the standby, because the limit was reached. */
  get isReleased(): boolean {
    return this.#isReleased;
  }

  onCommit(commit: Commit): void {
    this.#stored = commit.lsn;
    if (commit.lsn - this.#confirmable > this.#bytesMax) {
      this.#commits.length = 0;
      this.#confirmable = commit.lsn;
      this.#isReleased = true;
      this.#releasedOffset = commit.offset;
    } else if (commit.lsn > (this.#commits.at(-1)?.lsn ?? this.#confirmable))
      this.#commits[Math.min(this.#commits.length, COMMITS_MAX - 1)] = commit;
  }

  /** The standby's cut has the transactions of all state records below `offset`. */
  onCut(offset: number): void {
    while (this.#commits[0] && this.#commits[0].offset < offset)
      this.#confirmable = (this.#commits.shift() as Commit).lsn;
    if (this.#releasedOffset < offset) this.#isReleased = false;
  }
}
