import { describe } from 'vitest';
import { FIXTURES, testFeatures, testOpening } from './fixture-tests.ts';

describe.each(FIXTURES)('%s', testOpening);
// `older-formats.long.test.ts` tests the features of the other fixtures.
describe.each(FIXTURES.slice(-1))('%s', testFeatures);
