import { expect, test } from 'vitest';
import { logText, withLogTexts } from '../../../../src/core/platform/logging/log-text.ts';

test.each([
  ['\u0001', 20],
  ['\u007f', 20],
  ['\u202e', 20],
  ['\n', 100],
  ['"', 100],
  ['é', 300],
])('%j is kept %i times', (character, count) => {
  const kept = character.repeat(count);
  expect(logText(kept, 300)).toBe(kept);
  expect(logText(kept + character, 300)).toBe(`${kept}... (${count + 1} characters)`);
});

test('nested strings are truncated, and other values stay', () => {
  const others = { long: '😀'.repeat(1000), none: null, count: 1, error: new Error('kept') };
  expect(withLogTexts({ ...others, list: [{ name: '\0'.repeat(21) }] })).toEqual({
    ...others,
    list: [{ name: `${'\0'.repeat(20)}... (21 characters)` }],
  });
});
