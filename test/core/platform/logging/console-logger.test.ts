import { expect, onTestFinished, test, vi } from 'vitest';
import { consoleLogger } from '../../../../src/core/platform/logging/console-logger.ts';
import { KafkaError } from '../../../../src/core/protocol/errors/errors.ts';

test("a warning prints a broker's error without a stack trace, and an application's error with one", () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const own = new Error('a bug in the handler');
  for (const err of [new KafkaError('NETWORK_EXCEPTION', 'closed'), own]) consoleLogger.warn({ err }, 'Oh');
  expect(warn.mock.calls).toEqual([
    ['odradek: Oh', { err: 'NETWORK_EXCEPTION: closed' }],
    ['odradek: Oh', { err: own }],
  ]);
});
