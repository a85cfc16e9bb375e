/** Checks that today's `json()` writes what that of each release wrote. */

import { expect, test } from 'vitest';
import { builtRelease, hasCommit, node, ROOT, SLOW } from './checkout.ts';
import { RELEASES } from './releases.ts';

/** Prints what `json()` makes of values that JSON loses, or null where it rejects one. */
const JSON_PROGRAM = `
  import { json, text } from 'odradek';
  console.warn = () => {};
  const lost = [NaN, Infinity, -Infinity, -0, new Error('gone'), Object.assign(new Error(), { code: 1 }), /a/,
    new Date(NaN), Promise.resolve(), Uint8Array.of(1), Buffer.of(1), new ArrayBuffer(1), [1].values(), new WeakMap(),
    new URLSearchParams('a=1'), Object.create(null), undefined, () => {}, Symbol(), 2n ** 64n];
  const written = lost.flatMap((value) => [value, { value }, [value]]).map((value) => {
    try { return text(json().serialize(value, 't')); } catch { return null; }
  });
  console.log(JSON.stringify(written));`;

const jsonOf = async (dir: string): Promise<(string | null)[]> =>
  JSON.parse(await node(dir, '--input-type=module', '--eval', JSON_PROGRAM));

for (const release of RELEASES)
  test.runIf(hasCommit(release))(`json() writes what ${release} wrote`, SLOW, async () => {
    const written = await jsonOf(await builtRelease(release));
    expect((await jsonOf(ROOT)).map((text, i) => written[i] && text)).toEqual(written);
  });
