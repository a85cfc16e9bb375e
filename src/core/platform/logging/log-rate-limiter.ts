const LINES_PER_WINDOW = 20;
const WINDOW_MS = 1000;

interface Window {
  readonly startMs: number;
  lines: number;
  suppressed: number;
}

/** Rate-limits log lines by kind, so that a misbehaving client cannot flood the log. */
export class LogRateLimiter {
  readonly #windows = new Map<string, Window>();

  /**
   * Returns undefined if this line must be suppressed, and otherwise the number of lines of this kind
   * suppressed before it.
   */
  admit(kind: string, nowMs: number): number | undefined {
    let window = this.#windows.get(kind);
    if (window && nowMs - window.startMs < WINDOW_MS && window.lines >= LINES_PER_WINDOW) {
      window.suppressed++;
      return undefined;
    }
    const suppressed = window?.suppressed ?? 0;
    if (!window || nowMs - window.startMs >= WINDOW_MS) {
      window = { startMs: nowMs, lines: 0, suppressed: 0 };
      this.#windows.set(kind, window);
    }
    window.lines++;
    return suppressed;
  }
}
