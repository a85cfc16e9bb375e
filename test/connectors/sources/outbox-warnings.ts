import { afterEach, beforeEach, vi } from 'vitest';
import { browserClock } from '../../../src/core/platform/browser.ts';

interface Warnings {
  /** Returns the warnings since the last call, with their fields. */
  take(): string[];
  advance(ms: number): void;
}

/** Collects the warnings of `outbox`, and stops the clock that limits their rate. Each test starts without a limit. */
export function useWarnings(): Warnings {
  const lines: string[] = [];
  let nowMs = 0;
  beforeEach(() => {
    nowMs += 3_600_000;
    lines.length = 0;
    vi.spyOn(browserClock, 'monotonicMs').mockImplementation(() => nowMs);
    vi.spyOn(console, 'warn').mockImplementation((message, fields) => {
      if (`${message}`.includes('outbox')) lines.push(`${message} ${JSON.stringify(fields)}`);
    });
  });
  afterEach(() => vi.restoreAllMocks());
  return {
    take: () => lines.splice(0),
    advance(ms) {
      nowMs += ms;
    },
  };
}
