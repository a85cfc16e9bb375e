/**
 * Judges a program from what its handlers did and what the cluster has stored. It knows nothing of the client's state.
 * Input `i` is at offset `floor(i / partitions)` of partition `i % partitions`, and its output has the value `i`.
 */

import type { Program } from './program.ts';

export class Violation extends Error {
  override readonly name = 'Violation';
}

/** The history of one input. */
export class Input {
  readonly id: number;
  readonly partition: number;
  readonly offset: number;
  /** A handler has completed its work. In a transactional program, that work may still abort. */
  isProcessed = false;
  hasFailed = false;
  /** A handler has deliberately sought past it. */
  isSkipped = false;
  /** The number of additional outputs that the application has requested by seeking back over it. */
  repeats = 0;
  /** Each tells whether the client has warned of a documented trap that skips this input. */
  readonly skipWarnings: (() => boolean)[] = [];
  /** The same for a trap that repeats its output once. */
  readonly repeatWarnings: (() => boolean)[] = [];

  constructor(id: number, partitions: number) {
    this.id = id;
    this.partition = id % partitions;
    this.offset = Math.floor(id / partitions);
  }

  get mayBeMissing(): boolean {
    return this.isSkipped || this.skipWarnings.some((wasLogged) => wasLogged());
  }

  toString(): string {
    return `input ${this.id} (partition ${this.partition}, offset ${this.offset})`;
  }
}

export class Oracle {
  readonly inputs: readonly Input[];
  readonly #isTransactional: boolean;

  constructor({
    inputs,
    partitions,
    isTransactional,
  }: Pick<Program, 'inputs' | 'partitions' | 'isTransactional'>) {
    this.inputs = Array.from({ length: inputs }, (_, id) => new Input(id, partitions));
    this.#isTransactional = isTransactional;
  }

  /** Returns the inputs that need a dead letter before a commit may pass them. */
  get unprocessed(): Input[] {
    return this.inputs.filter((input) => !input.isProcessed && !input.mayBeMissing);
  }

  /** `committed` has an offset for each partition. */
  static isCommitted({ partition, offset }: Input, committed: readonly number[]): boolean {
    return offset < (committed[partition] ?? 0);
  }

  /** Checks the inputs that were unprocessed when a commit had passed them. */
  checkPassed(passed: readonly Input[], deadLetters: readonly number[]): void {
    const lost = passed.find(({ id }) => !deadLetters.includes(id));
    if (lost) throw new Violation(`commit passes unprocessed record: ${lost}`);
  }

  /** Checks the final contents of the topics, as `read_committed` returns them. */
  checkEnd(outputs: readonly number[], deadLetters: readonly number[]): void {
    for (const input of this.inputs) {
      const countIn = (ids: readonly number[]) => ids.filter((id) => id === input.id).length;
      const dead = countIn(deadLetters);
      if (dead > 0 && !input.hasFailed) throw new Violation(`dead letter without failure: ${input}`);
      const results = dead + (this.#isTransactional ? countIn(outputs) : Number(input.isProcessed));
      if (results === 0 && !input.mayBeMissing) throw new Violation(`input lost: ${input}`);
      const resultsMax = 1 + input.repeats + input.repeatWarnings.filter((wasLogged) => wasLogged()).length;
      if (this.#isTransactional && results > resultsMax)
        throw new Violation(
          `output repeated: ${input} has ${results - dead} outputs and ${dead} dead letters`,
        );
    }
  }
}
