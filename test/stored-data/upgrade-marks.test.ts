/** The marks that an upgrade leaves in the metadata log and in `node.json`. A later release must read them as they are. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { nodeDisk } from '../../src/core/platform/disk/node-disk.ts';
import { readIdentity } from '../../src/core/server/membership/identity.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../src/node/metadata.ts';

/** Creates the topic `t` with `compression.type=lz4`, and marks that value as ignored. */
const IGNORED_COMPRESSION =
  '93920392a174b641514542415145424151454241514542415145424151920693b641514542415145424151454241514542415145424151b0636f6d7072657373696f6e2e74797065a36c7a34920693b641514542415145424151454241514542415145424151b8636f6d7072657373696f6e2e747970652e69676e6f726564a474727565';
const IDENTITY = '{"nodeId":1,"directoryId":"AQEBAQEBAQEBAQEBAQEBAQ","expandsVariables":true}\n';

test('an ignored compression.type stays ignored', () => {
  const records = METADATA_FORMAT.decode(Buffer.from(IGNORED_COMPRESSION, 'hex'));
  const topicAfter = (count: number) => EMPTY_IMAGE.apply(records.slice(0, count), 1).topicByName('t');
  expect(topicAfter(2)?.config.compression).toBeDefined();
  expect(topicAfter(3)?.config.compression).toBeUndefined();
  expect(topicAfter(3)?.configs.get('compression.type')).toBe('lz4');
});

test('a data directory that expands variables keeps that mark', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-identity-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  writeFileSync(join(dir, 'node.json'), IDENTITY);
  expect(await readIdentity(nodeDisk, dir)).toEqual(JSON.parse(IDENTITY));
});
