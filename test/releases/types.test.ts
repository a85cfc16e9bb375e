import { expect, test } from 'vitest';
import { ROOT } from './checkout.ts';
import { typeErrors, typePrograms } from './type-errors.ts';

test("programs that build, stub and read the types of a release compile against today's", async () => {
  const strictest = { exactOptionalPropertyTypes: true, noUncheckedIndexedAccess: true };
  expect(await typeErrors(ROOT, typePrograms(), strictest)).toEqual([]);
});
