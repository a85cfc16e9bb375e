/** Stores the results of finished stages, so that an interrupted run of several hours can continue. */
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Stage, StageResult } from './stage.ts';

export class Progress {
  readonly #file: string;
  readonly #results: StageResult[];

  constructor(file: string) {
    this.#file = file;
    this.#results = existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as StageResult[]) : [];
  }

  /** Returns failures too, because an interruption must not give a stage a second chance. */
  resultOf({ title, command }: Stage): StageResult | undefined {
    return this.#results.find((result) => result.title === title && result.command === command);
  }

  add(result: StageResult): void {
    this.#results.push(result);
    mkdirSync(dirname(this.#file), { recursive: true });
    writeFileSync(`${this.#file}.tmp`, JSON.stringify(this.#results));
    renameSync(`${this.#file}.tmp`, this.#file);
  }

  remove(): void {
    rmSync(this.#file, { force: true });
  }
}
