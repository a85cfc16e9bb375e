import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { ScratchFile } from '../../../../src/connectors/sinks/files/scratch-file.ts';

test('a scratch file can be read again after an aborted upload', async () => {
  const file = await ScratchFile.create();
  const content = 'a line of text\n'.repeat(50_000);
  await file.append(Buffer.from(content));
  const broken = file.read();
  await once(broken, 'readable');
  broken.destroy();
  await once(broken, 'close');
  expect(await text(file.read())).toBe(content);
  await file.close();
});
