import { readFileSync } from 'node:fs';
import { FEATURE_LEVEL } from '../../src/protocol/feature-levels.ts';
import { OLDEST_PROTOCOL_VERSION } from '../../src/protocol/protocol-version.ts';
import { markdownTable } from './markdown.ts';

/** Lists what each feature level enables. The descriptions are docstrings, which keeps them out of the bundles. */
export function featureLevelTable(): string {
  const source = readFileSync('src/protocol/feature-levels.ts', 'utf8');
  const rows = Object.entries(FEATURE_LEVEL).map(([name, level]) => {
    const description = new RegExp(`/\\*\\* (.*) \\*/\\n +${name}:`).exec(source)?.[1];
    if (description === undefined) throw new Error(`FEATURE_LEVEL.${name} needs a one-line docstring`);
    return [String(level), description];
  });
  const baseline = [String(OLDEST_PROTOCOL_VERSION), 'The oldest level that this release supports.'];
  return markdownTable(['level', 'enables'], [baseline, ...rows]);
}
