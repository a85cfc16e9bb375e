import { expect, test } from 'vitest';
import { codeOf, sources } from './sources.ts';

interface Rule {
  /** Matches the code of a whole file, without its comments and strings. */
  readonly pattern: RegExp;
  readonly instead: string;
  /** The files that are exempt, each with the reason. */
  readonly exempt: Readonly<Record<string, string>>;
}

const SHARED = 'src/core/platform/time/retry.ts';

const rules: readonly Rule[] = [
  {
    // A timer that only resolves a promise, or another function named `sleep`.
    pattern:
      /new Promise[^(]*\(\((\w+)\) =>[^}]*?(?:imers\.set\([^;]*?,\s*|setTimeout\()\1\s*[,)]|\b(?:function |const )sleep\b|#sleep\b|\bsetTimeout as\b/g,
    instead: 'sleep or atMost',
    exempt: {
      [SHARED]: 'the shared implementation',
      'src/http/reader.ts': 'it waits for a delivery, and its timeout is optional',
      'src/core/platform/disk/removal.ts': 'its timer must not keep the process alive',
    },
  },
  {
    // A duration times a power of two, or a duration that doubles itself.
    pattern:
      /(?:Ms|_MS)\w*\s*\*\s*2\s*\*\*\s*\D|\b(\w+Ms) = Math\.min\(\s*(?:2 \* \S*\1|\S*\1 \* 2)\b|Ms \*= 2\b/g,
    instead: 'backoffMs',
    exempt: {
      [SHARED]: 'the shared implementation',
      'src/core/cluster/raft/roles.ts': 'the election backoff is part of the Raft core',
      'src/queues/share/window.ts': "a job's backoff of 1 ms may double more than 30 times",
    },
  },
];

function matches({ pattern }: Rule, lines: readonly string[]): number[] {
  const code = lines.map(codeOf).join('\n');
  return Array.from(code.matchAll(pattern), ({ index }) => code.slice(0, index).split('\n').length);
}

test.each(rules)('no file has its own version of $instead', (rule) => {
  const found = sources().flatMap(({ path, lines }) => matches(rule, lines).map((line) => ({ path, line })));
  const violations = found
    .filter(({ path }) => !(path in rule.exempt))
    .map(({ path, line }) => `${path}:${line}: use ${rule.instead} from ${SHARED} instead.`);
  expect(violations).toEqual([]);
  const needless = Object.keys(rule.exempt).filter((path) => !found.some((each) => each.path === path));
  expect(needless).toEqual([]);
});

test.each([
  ['await new Promise<void>((resolve) => timers.set(RETRY_MS, resolve));', 1],
  ['new Promise((resolve) => {\n  nodeTimers.set(Math.max(0, leftMs), resolve);\n});', 1],
  ['await new Promise((resolve) => setTimeout(resolve, 5));', 1],
  ["import { setTimeout as wait } from 'node:timers/promises';", 1],
  ['const sleep = (ms: number) => wait(ms);', 1],
  ['Math.min(MAX, BACKOFF_MS_MIN * 2 ** failures);', 1],
  ['Math.min(\n  maxMs,\n  minMs * 2 ** (attempt - 1),\n);', 1],
  ['for (let waitMs = 1; ; waitMs = Math.min(waitMs * 2, MAX)) {}', 1],
  ['delayMs = Math.min(2 * delayMs, MAX);', 1],
  ['timers.set(5, () => this.#expire());', 0],
  ['const bytes = ITEMS * 2 ** 20; // not minMs * 2 ** failures', 0],
])('the rules find in %j: %i', (code, count) => {
  expect(rules.flatMap((rule) => matches(rule, code.split('\n')))).toHaveLength(count);
});
