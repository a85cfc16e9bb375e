import { test } from 'vitest';
import { expectRebuildsAfterCorruption } from './support.ts';

test('a key index file is rebuilt, whichever byte is corrupt', () =>
  expectRebuildsAfterCorruption((sizeBytes) => Array.from({ length: sizeBytes }, (_, position) => position)));
