import { readFileSync } from 'node:fs';
import { FEATURE_LEVEL } from '../../src/core/protocol/feature-levels.ts';
import { OLDEST_PROTOCOL_VERSION } from '../../src/core/protocol/protocol-version.ts';
import { markdownTable } from './markdown.ts';

/** Lists what each feature level enables. The descriptions are docstrings, which keeps them out of the bundles. */
export function featureLevelTable(): string {
  const source = readFileSync('src/core/protocol/feature-levels.ts', 'utf8');
  const byLevel = new Map([[OLDEST_PROTOCOL_VERSION, ['The oldest supported level.']]]);
  for (const [name, level] of Object.entries(FEATURE_LEVEL)) {
    const description = new RegExp(`/\\*\\* (.*) \\*/\\n +${name}:`).exec(source)?.[1];
    if (description === undefined) throw new Error(`FEATURE_LEVEL.${name} needs a one-line docstring`);
    byLevel.set(level, [...(byLevel.get(level) ?? []), description]);
  }
  const rows = [...byLevel]
    .sort(([a], [b]) => a - b)
    .map(([level, texts]) => [String(level), texts.join(' ')]);
  return markdownTable(['level', 'enables'], rows);
}
