import { expect, test } from 'vitest';
import { layerOf } from './layers.ts';
import { codeOf, sources } from './sources.ts';

interface Ban {
  readonly pattern: RegExp;
  readonly instead: string;
  /** The layers that are exempt. */
  readonly allowed: readonly string[];
  /** Matches the line including its strings, for bans on module names. */
  readonly raw?: boolean;
}

/** Time, randomness, files and sockets come from ports, so that the simulator can replace them. */
const bans: readonly Ban[] = [
  {
    pattern: /\bDate\.now\b|\bnew Date\(\s*\)/,
    instead: 'the Clock port (wallMs)',
    allowed: ['core/platform', 'cli', 'console'],
  },
  {
    pattern: /\bperformance\.now\b|\bhrtime\b/,
    instead: 'the Clock port (monotonicMs)',
    allowed: ['core/platform', 'cli', 'console', 'testing'],
  },
  {
    pattern: /\b(setTimeout|setInterval|setImmediate|queueMicrotask|clearTimeout|clearInterval)\b/,
    instead: 'the Timers port',
    allowed: ['core/platform', 'core/transport', 'cli', 'console', 'testing'],
  },
  {
    pattern: /\bMath\.random\b|\brandomUUID\b|\bgetRandomValues\b/,
    instead: 'the Random port',
    allowed: ['core/platform', 'cli'],
  },
  {
    pattern: /\bprocess\./,
    instead: 'a value handed in from cli/ (or Platform.crash)',
    allowed: ['core/platform', 'cli'],
  },
  {
    pattern: /from ['"]node:/,
    instead: 'a port of platform/ports.ts',
    allowed: [
      'core/platform',
      'core/storage/object-store',
      'core/transport',
      'cli',
      'connectors/sinks',
      'connectors/sources',
      'connectors/postgres',
      'connectors/runtime',
      'testing',
    ],
    raw: true,
  },
  {
    pattern: /from ['"]ws['"]/,
    instead: 'the Network or Dialer port',
    allowed: ['core/transport'],
    raw: true,
  },
  {
    pattern: /\bBuffer\b/,
    instead: 'Uint8Array, DataView and TextEncoder: this code also runs in browsers',
    allowed: [
      'core/platform',
      'core/transport',
      'cli',
      'connectors/sinks',
      'connectors/sources',
      'core/server',
      'http',
      'core/storage/log',
      'queues/trees',
      'core/cluster/raft',
      'core/storage/object-store',
    ],
  },
];

function platformViolations(path: string, lines: readonly string[]): string[] {
  const layer = layerOf(path);
  return lines.flatMap((line, index) =>
    bans
      .filter((ban) => !ban.allowed.includes(layer) && ban.pattern.test(ban.raw ? line : codeOf(line)))
      .map((ban) => `${path}:${index + 1}: ${line.trim()}: use ${ban.instead} instead.`),
  );
}

test('time, randomness, files and sockets are accessed through ports', () => {
  expect(sources().flatMap((file) => platformViolations(file.path, file.lines))).toEqual([]);
});

test('the rule sees each banned call, and leaves comments and strings alone', () => {
  for (const line of [
    'const now = Date.now();',
    'const when = new Date();',
    'setTimeout(f, 1);',
    'return Math.random();',
    "import { open } from 'node:fs/promises';",
    "import WebSocket from 'ws';",
    'process.exit(1);',
    'Buffer.from(x);',
  ]) {
    expect(platformViolations('src/core/cluster/controller/x.ts', [line]), line).toHaveLength(1);
  }
  expect(
    platformViolations('src/core/cluster/controller/x.ts', [
      '// not Date.now()',
      ' * Math.random',
      "log('setTimeout')",
    ]),
  ).toEqual([]);
});
