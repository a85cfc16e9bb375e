import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, posix } from 'node:path';

/** The files in dist/ that package.json exports, and their sources. The files keep their paths if a source moves. */
export const EXPORTS = {
  'app/index': 'app/index',
  'bullmq/index': 'integrations/bullmq/index',
  'bullmq/register': 'integrations/bullmq/register',
  'client/node': 'client/node',
  'client/live/node': 'client/live/node',
  'nest/index': 'integrations/nest/index',
  'otel/index': 'integrations/otel/index',
  'outbox/index': 'connectors/outbox/index',
  'react/index': 'integrations/react/index',
  'schema/index': 'schemas/serdes/index',
  'sinks/index': 'connectors/sinks/index',
  'sources/index': 'connectors/sources/index',
  'streams/index': 'streams/index',
  'testing/index': 'testing/index',
};

export function write(file, text) {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}

/** Returns the relative specifier by which one file imports another. */
export const specifier = (importer, file) =>
  posix.relative(posix.dirname(importer), file).replace(/^(?!\.)/, './');
