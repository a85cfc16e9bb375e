import { constants, fstatSync, openSync, writeSync } from 'node:fs';
import { printableJson } from '../text/printable.ts';

const STANDARD_OUTPUT = 1;
/**
 * The maximum number of log bytes buffered while the program that reads the output is slow or stalled.
 * Further lines are dropped.
 */
const WAITING_BYTES_MAX = 1024 * 1024;
const RETRY_MS = 20;
const RETRIES_AT_EXIT = 10;

/**
 * Writes log lines synchronously, so that the last lines before a crash are not lost. A line that cannot be
 * written (full disk, closed pipe) is dropped and counted, because logging must never crash or block a node.
 */
export class LogOutput {
  /** Called when output resumes, with the number of dropped lines. */
  onResumed: (lost: number, reason: string) => void = () => {};
  readonly #format: (line: string) => string;
  #fd: number | undefined;
  #waiting = Buffer.alloc(0);
  #retry: NodeJS.Timeout | undefined;
  #lost = 0;
  #reason = '';
  /** Whether the last line was only partly written. */
  #isTorn = false;

  constructor(format: (line: string) => string = (line) => line, fd?: number) {
    this.#format = format;
    this.#fd = fd;
  }

  write(line: string): void {
    const bytes = Buffer.from((this.#isTorn ? '\n' : '') + this.#format(printableJson(line)));
    if (this.#waiting.length + bytes.length > WAITING_BYTES_MAX) {
      this.#lost++;
      this.#reason = 'the log output was not being read';
      return;
    }
    this.#waiting = this.#waiting.length === 0 ? bytes : Buffer.concat([this.#waiting, bytes]);
    this.#flush();
  }

  #flush(): void {
    this.#fd ??= openStandardOutput();
    const { length } = this.#waiting;
    try {
      while (this.#waiting.length > 0)
        this.#waiting = this.#waiting.subarray(writeSync(this.#fd, this.#waiting));
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      if (code === 'EAGAIN') this.#retryLater();
      else this.#giveUp(message, this.#waiting.length < length);
      return;
    }
    this.#isTorn = false;
    if (this.#lost === 0) return;
    const lost = this.#lost;
    this.#lost = 0;
    this.onResumed(lost, this.#reason);
  }

  #giveUp(reason: string, isBegun: boolean): void {
    this.#isTorn ||= isBegun;
    this.#lost += this.#waiting.toString().trim().split('\n').length;
    this.#reason = reason;
    this.#waiting = Buffer.alloc(0);
  }

  #retryLater(): void {
    if (!this.#retry) process.once('exit', () => this.#flushAtExit());
    clearTimeout(this.#retry);
    this.#retry = setTimeout(() => this.#flush(), RETRY_MS).unref();
  }

  #flushAtExit(): void {
    const clock = new Int32Array(new SharedArrayBuffer(4));
    for (let i = 0; i < RETRIES_AT_EXIT && this.#waiting.length > 0; i++) {
      if (i > 0) Atomics.wait(clock, 0, 0, RETRY_MS);
      this.#flush();
    }
  }
}

/**
 * Reopens standard output in non-blocking mode if it is a pipe or terminal. Otherwise a stalled reader
 * (Ctrl-S, a stuck log collector) would block the whole node. The mode can only be set when opening.
 */
function openStandardOutput(): number {
  try {
    const output = fstatSync(STANDARD_OUTPUT);
    if (!output.isFIFO() && !output.isCharacterDevice()) return STANDARD_OUTPUT;
    const { O_WRONLY, O_NONBLOCK, O_NOCTTY } = constants;
    return openSync('/proc/self/fd/1', O_WRONLY | O_NONBLOCK | O_NOCTTY);
  } catch {
    return STANDARD_OUTPUT;
  }
}
