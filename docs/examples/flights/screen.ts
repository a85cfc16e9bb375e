const CLEAR_LINE = '\r\x1b[K';
const SPARSE_INTERVAL_MS = 2000;

/** Prints the demo's events and, on a terminal, a live status line below them. */
export class Screen {
  readonly #startedMs = performance.now();
  readonly #isTerminal = process.stdout.isTTY === true;
  #status = '';
  #sparseMs = performance.now();

  /** Prints a permanent line with the elapsed time. */
  event(text: string): void {
    const seconds = ((performance.now() - this.#startedMs) / 1000).toFixed(1).padStart(5);
    this.#write(`${this.#isTerminal ? CLEAR_LINE : ''}${seconds} s  ${text}\n`);
    if (this.#isTerminal && this.#status) this.#write(this.#status);
  }

  /** Updates the status line. If stdout is not a terminal, prints it every two seconds instead. */
  status(text: string): void {
    if (this.#isTerminal) {
      this.#status = `         ${text}`;
      this.#write(`${CLEAR_LINE}${this.#status}`);
    } else if (performance.now() - this.#sparseMs >= SPARSE_INTERVAL_MS) {
      this.#sparseMs = performance.now();
      this.event(text);
    }
  }

  endStatus(): void {
    if (this.#isTerminal && this.#status) this.#write(CLEAR_LINE);
    this.#status = '';
  }

  print(text: string): void {
    this.#write(`${text}\n`);
  }

  #write(text: string): void {
    process.stdout.write(text);
  }
}
