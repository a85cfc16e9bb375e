/** Files that docs/connect.md tells its readers to copy, so that the tests run what it says. */
import { readFileSync } from 'node:fs';
import type { Settings } from './properties.ts';

const GUIDES = ['docs/guides/kafka-connect.md', 'docs/guides/migrate-from-kafka.md'];

/** The text of a file, which stands below its name. */
export function documentedFile(name: string): string {
  const page = GUIDES.map((path) => readFileSync(path, 'utf8')).join('\n');
  const [, text] = new RegExp(`^\`${name}\`:\n\n\`\`\`\\w+\n([^]*?)^\`\`\``, 'm').exec(page) ?? [];
  if (text === undefined) throw new Error(`${name} is not listed in ${GUIDES.join(' or ')}`);
  return text;
}

/** The settings of a property file. */
export function documentedSettings(name: string): Settings {
  const lines = documentedFile(name).matchAll(/^([^#=\n]+?) *= *(.*)$/gm);
  return Object.fromEntries([...lines].map(([, key, value]) => [key, value]));
}
