/** Mistakes beside a password, and the search for that password in the errors. */

import { inspect } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import { parseConfig } from '../../../src/connectors/runtime/config-file.ts';
import { kinds } from '../../../src/connectors/sinks/kinds.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { settingsOf } from '../../../src/connectors/sources/settings.ts';
import { resolveConfig } from '../../../src/core/server/config/config-sources.ts';

/** Either half of a password counts as a leak. */
const LEAK = /qzx|wvj|8675309/i;
export const PASSWORDS = [
  'qzxwvj',
  '8675309',
  ...[...'/?#@:,%&*!|>"\'\\[]{} =$`'].flatMap((sign) => [`qzx${sign}wvj`, `${sign}qzxwvj`]),
  '!qzx!wvj',
  '12/qzxwvj',
  'qzx: wvj',
];

/** Each turns the line with the password into a mistake. */
const SLIPS: readonly ((indent: string, key: string, value: string) => string)[] = [
  (indent, key, value) => `${indent}${key}: ${value}`,
  (indent, key, value) => `${indent}${key}:${value}`,
  (indent, key, value) => `${indent}${key}=${value}`,
  (indent, key, value) => `${indent}  ${key}: ${value}`,
  (indent, key, value) => `${indent}  ${key}:${value}`,
  (indent, key, value) => `${indent}  ${key} ${value}`,
  (indent, key, value) => `\t${indent}${key}: ${value}`,
  (indent, key, value) => `${indent}${key}: "${value}`,
  (indent, key, value) => `${indent}${key}: "${value}"`,
  (indent, key, value) => `${indent}${key}: '${value}'`,
  (indent, key, value) => `${indent}${key}: [${value}]`,
  (indent, key, value) => `${indent}${key}: {{${value}}}`,
  (indent, key, value) => `${indent}- ${key}: ${value}`,
  (indent, key, value) => `${indent}${key}s: ${value}`,
  (indent, key, value) => `${indent}${key}: a\n${indent}${key}: ${value}`,
];

/** Returns config files in which the last key of a map has a slip, in block style and in flow style. */
const filesOf = (
  stride: number,
  head: string,
  indent: string,
  first: string,
  key: string,
  values: readonly string[],
): string[] =>
  values.flatMap((value, index) =>
    SLIPS.filter((_, at) => at === 0 || (at + index) % stride === 0).flatMap((slip) => [
      `${head}${indent}${first}\n${slip(indent, key, value)}\n`,
      `${head}${indent}{ ${first}, ${slip('', key, value)} }\n`,
    ]),
  );

/** `attempt` throws its error, or returns what it has printed. */
export async function expectNoLeak<Input>(
  inputs: readonly Input[],
  attempt: (input: Input) => unknown,
): Promise<void> {
  const warnings = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warnings.mockRestore());
  const leaks: string[] = [];
  let errors = 0;
  for (const input of inputs) {
    let shown: unknown;
    try {
      shown = await attempt(input);
    } catch (error) {
      shown = inspect(error, { depth: 10, showHidden: true });
    }
    if (typeof shown !== 'string') continue;
    errors++;
    if (LEAK.test(shown))
      leaks.push(`${JSON.stringify(input)} => ${shown.split('\n').find((line) => LEAK.test(line))}`);
  }
  expect(leaks.slice(0, 8), `${leaks.length} of ${errors} errors`).toEqual([]);
  expect(LEAK.test(JSON.stringify(warnings.mock.calls))).toBe(false);
  expect(errors).toBeGreaterThan(inputs.length / 4);
}

export const inUrls = (scheme: string) =>
  PASSWORDS.map((password) => `${scheme}://ada:${password}@127.0.0.1/db`);

/** Tries every value unquoted, and with one in `stride` of the other slips. */
export function testConfigFiles(stride: number): void {
  test("a node's config file", async () => {
    const files = [
      ...filesOf(stride, 'security:\n', '  ', 'acls: true', 'clusterSecret', PASSWORDS),
      ...filesOf(stride, 'tieredStorage:\n', '  ', 'url: s3://b', 'endpoint', inUrls('http').slice(0, 16)),
    ];
    await expectNoLeak(files, (text) => resolveConfig({ file: { name: 'node.yaml', text } }));
  }, 60_000);

  test('the config file of a source or a sink, or a Kafka properties file in its place', async () => {
    const properties = PASSWORDS.map(
      (password) => `a.b=c\nsasl.jaas.config=Module required password="${password}";\n`,
    );
    await expectNoLeak(
      [...filesOf(stride, '', '', 'name: a', 'url', inUrls('postgres').slice(0, 16)), ...properties],
      (text) => settingsOf(parseConfig(text, {})),
    );
    const { keys } = await kinds.opensearch();
    await expectNoLeak(filesOf(stride, '', '', 'mode: insert', 'password', PASSWORDS), (text) =>
      checkedSettings(keys, parseConfig(text, {})),
    );
  }, 60_000);
}
