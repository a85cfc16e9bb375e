/** Counts the events that repeat too often for a line each. A count keeps the principal, the call and the resource. */

export interface RepeatLimits {
  /** The lines that one subject gets at once. A subject that had no event for a whole window starts again. */
  readonly lines: number;
  /** The lines that a subject regains in each window. */
  readonly linesPerWindow: number;
  /** The subjects that are remembered. */
  readonly subjectsMax: number;
  /** The subjects of one source. Further events are counted without their subject. */
  readonly subjectsPerSourceMax: number;
}

interface Tally {
  readonly fields: object;
  readonly source: string;
  linesLeft: number;
  suppressed: number;
  isActive: boolean;
}

export class Repeats {
  readonly #limits: RepeatLimits;
  readonly #tallies = new Map<string, Tally>();
  readonly #subjectCounts = new Map<string, number>();

  constructor(limits: RepeatLimits) {
    this.#limits = limits;
  }

  /**
   * Returns whether an event gets a line, and otherwise counts it.
   * @param source The fields that identify who caused it
   * @param subject The fields that distinguish it from the other events of that source
   * @param linesMax Lowers the allowance of this subject
   */
  admit(source: object, subject: object, count = 1, linesMax = this.#limits.lines): boolean {
    const tally = this.#tallyOf(source, subject);
    tally.linesLeft = Math.min(tally.linesLeft, linesMax);
    tally.isActive = true;
    if (tally.linesLeft === 0) {
      tally.suppressed += count;
      return false;
    }
    tally.linesLeft--;
    return true;
  }

  /** Returns the fields of a summary for each subject with suppressed events. */
  endWindow(): object[] {
    const { lines, linesPerWindow } = this.#limits;
    const summaries: object[] = [];
    this.#subjectCounts.clear();
    for (const [key, tally] of this.#tallies) {
      if (tally.suppressed > 0) summaries.push({ ...tally.fields, suppressed: tally.suppressed });
      if (tally.isActive) this.#count(tally.source);
      else this.#tallies.delete(key);
      tally.linesLeft = Math.min(lines, tally.linesLeft + linesPerWindow);
      tally.suppressed = 0;
      tally.isActive = false;
    }
    return summaries;
  }

  #tallyOf(source: object, subject: object): Tally {
    const { subjectsMax, subjectsPerSourceMax } = this.#limits;
    const sourceKey = JSON.stringify(source);
    const key = sourceKey + JSON.stringify(subject);
    const known = this.#tallies.get(key);
    if (known) return known;
    const { size } = this.#tallies;
    if (size < subjectsMax && (this.#subjectCounts.get(sourceKey) ?? 0) < subjectsPerSourceMax)
      return this.#add(key, sourceKey, { ...source, ...subject });
    // The sources have room of their own, so that a few of them cannot make all others anonymous.
    const ofSource = this.#tallies.get(sourceKey);
    if (ofSource || size < 2 * subjectsMax) return ofSource ?? this.#add(sourceKey, sourceKey, source);
    return this.#tallies.get('') ?? this.#add('', '', {});
  }

  #add(key: string, source: string, fields: object): Tally {
    const tally = { fields, source, linesLeft: this.#limits.lines, suppressed: 0, isActive: true };
    this.#tallies.set(key, tally);
    this.#count(source);
    return tally;
  }

  #count(source: string): void {
    this.#subjectCounts.set(source, (this.#subjectCounts.get(source) ?? 0) + 1);
  }
}
