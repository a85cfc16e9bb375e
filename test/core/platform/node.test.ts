import { describe, expect, test } from 'vitest';
import { installNativeCrc32c, installNativeCrc32cLater } from '../../../src/core/platform/crypto/crc32c.ts';
import { nodeRandom } from '../../../src/core/platform/crypto/random.ts';
import { createLogger } from '../../../src/core/platform/logging/logger.ts';
import { nodeTimers } from '../../../src/core/platform/time/timers.ts';
import { type Crc32c, crc32cJs } from '../../../src/core/protocol/bytes/crc32c.ts';
import { runScript } from './support/run-script.ts';

describe('the Node.js ports', () => {
  test('the native CRC-32C equals the one in JavaScript at every length and offset', async () => {
    let native: Crc32c | undefined;
    const install = (crc32c: Crc32c) => {
      native = crc32c;
    };
    await installNativeCrc32c({ js: crc32cJs, install }, createLogger({ level: 'silent' }));
    const bytes = nodeRandom.bytes(5000);
    for (const [start, end] of [
      [0, 0],
      [0, 255],
      [0, 256],
      [3, 700],
      [1, 5000],
    ] as const) {
      for (const before of [0, 0xe3069283])
        expect(native?.(bytes, start, end, before)).toBe(crc32cJs(bytes, start, end, before));
    }
  });

  test('a delay above the Node.js maximum does not fire immediately', async () => {
    let fired = false;
    const timer = nodeTimers.set(Number.MAX_SAFE_INTEGER, () => {
      fired = true;
    });
    await new Promise<void>((resolve) => nodeTimers.soon(() => nodeTimers.set(2, resolve)));
    nodeTimers.clear(timer);
    expect(fired).toBe(false);
  });

  test('an overdue timer fires without the warning of Node.js about a negative delay', () => {
    const result = runScript(`
      const { nodeTimers } = await import('./src/core/platform/time/timers.ts');
      nodeTimers.set(-5, () => console.log('fired'));`);
    expect(result).toMatchObject({ stdout: 'fired\n', stderr: '' });
  });

  test('log lines carry the fields of their parents', () => {
    const lines: string[] = [];
    const stream = { write: (line: string) => lines.push(line) };
    const logger = createLogger({ level: 'info', fields: { nodeId: 1 }, stream });
    logger.debug({}, 'Not shown');
    logger.child({ topic: 't' }).info({ offset: 5 }, 'The segment rolled');
    expect(lines.map((line) => JSON.parse(line))).toMatchObject([
      { nodeId: 1, topic: 't', offset: 5, msg: 'The segment rolled' },
    ]);
  });

  test('expected errors and error codes are logged as strings', () => {
    const lines: string[] = [];
    const logger = createLogger({ level: 'info', stream: { write: (line: string) => lines.push(line) } });
    logger.info({ error: 'NOT_CONTROLLER' }, 'a');
    logger
      .child({})
      .info({ error: Object.assign(new Error('connection refused'), { code: 'refused' }) }, 'b');
    logger.info({ error: new Error('no more') }, 'c');
    expect(lines.map((line) => JSON.parse(line).error)).toEqual([
      'NOT_CONTROLLER',
      'refused: connection refused',
      'no more',
    ]);
  });

  test('pretty output has all fields on one line', () => {
    const { stdout } = runScript(`
      const { createLogger, prettyStream } = await import('./src/core/platform/logging/logger.ts');
      const logger = createLogger({ level: 'info', fields: { nodeId: 1 }, stream: await prettyStream() });
      logger.info({ isr: [1, 2], error: new Error('why') }, 'Changed an ISR');`);
    expect(stdout).toMatch(/^\[.+\] INFO: Changed an ISR \{"nodeId":1,"isr":\[1,2\],"error":"why"\}\n$/);
  });

  test('a crash logs its cause and exits immediately', () => {
    const { status, stdout } = runScript(`
      const { createLogger } = await import('./src/core/platform/logging/logger.ts');
      const { nodeCrash } = await import('./src/core/platform/process/crash.ts');
      process.on('beforeExit', () => console.log('graceful'));
      nodeCrash(createLogger({ level: 'info' }))(new Error('the log ends before it starts'));`);
    expect(status).toBe(134);
    expect(stdout).toContain('the log ends before it starts');
    expect(stdout).not.toContain('graceful');
  });
});

test('a client computes CRC-32C in JavaScript until the addon pays off', async () => {
  const installed: (typeof crc32cJs)[] = [];
  installNativeCrc32cLater(
    { js: crc32cJs, install: (each) => installed.push(each as typeof crc32cJs) },
    createLogger({ level: 'silent' }),
  );
  const bytes = new Uint8Array(200_000).fill(7);
  const expectValid = () =>
    expect(installed.at(-1)?.(bytes, 0, bytes.length, 0)).toBe(crc32cJs(bytes, 0, bytes.length, 0));
  expectValid();
  expect(installed).toHaveLength(1);
  expectValid();
  await expect.poll(() => installed).toHaveLength(3);
  expectValid();
});
