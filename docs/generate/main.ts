/** `make docs`: regenerates the configs of connectors, the client reference and the generated sections of all other pages. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { CLIENT_REFERENCE, writeClientReference } from './client-reference.ts';
import { connectorConfigFiles } from './connector-configs.ts';
import { fill } from './fill.ts';
import { manualPages } from './markdown.ts';

for (const [file, text] of await connectorConfigFiles())
  if (!existsSync(file) || readFileSync(file, 'utf8') !== text) writeFileSync(file, text);

for (const name of await writeClientReference(CLIENT_REFERENCE)) console.warn(`${name} has no docstring`);

for (const file of manualPages()) {
  const page = readFileSync(file, 'utf8');
  const filled = await fill(page);
  if (filled === page) continue;
  writeFileSync(file, filled);
  console.log(`updated ${file}`);
}
