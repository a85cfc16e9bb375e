/** Runs the property tests of the codecs with all their cases. `make test` runs a fifth of them (`runs.ts`). */
import { describe, vi } from 'vitest';

vi.stubEnv('ALL_RUNS', '1');

describe('codec-fuzz', async () => void (await import('./codec-fuzz.test.ts')));
describe('codecs', async () => void (await import('./codecs.test.ts')));
describe('codecs-fuzz', async () => void (await import('./codecs-fuzz.test.ts')));
describe('kafka-codec', async () => void (await import('./kafka-codec.test.ts')));
describe('kafka-golden', async () => void (await import('./kafka-golden.test.ts')));
