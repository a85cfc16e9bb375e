import { describe } from 'vitest';
import { FIXTURES, testFeatures } from './fixture-tests.ts';

describe.each(FIXTURES.slice(0, -1))('%s', testFeatures);
