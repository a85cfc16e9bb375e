/**
 * Runs the protocol layer as in a browser: without Node.js globals, and with `eval` forbidden as by a Content
 * Security Policy.
 */

import { fileURLToPath } from 'node:url';
import { createContext, runInContext } from 'node:vm';
import { build } from 'esbuild';
import { expect, test } from 'vitest';

const entry = `
  import { decodeRequestBody, decodeRequestHeader, encodeRequest } from './encoding/codec.ts';
  import { Produce } from './messages/produce.ts';
  import { verifyBatch } from './records/record-batch.ts';
  import { RecordBatchBuilder } from './records/record-batch-builder.ts';
  import { decodeRecords } from './records/record-decoder.ts';
  import { uuidFrom } from './bytes/uuid.ts';

  const builder = new RecordBatchBuilder({ sizeBytesMax: 1000 });
  const value = new TextEncoder().encode('a spool of thread');
  builder.tryAppend({ timestamp: 1, key: null, value, headers: [{ key: 'näme', value: null }] });
  const topicId = uuidFrom(new Uint8Array(16));
  const topicData = [{ topicId, partitionData: [{ index: 0, records: [builder.build()] }] }];
  const request = { transactionalId: 'x'.repeat(100), acks: -1, timeoutMs: 1000, topicData };
  const body = decodeRequestBody(Produce, decodeRequestHeader(encodeRequest(Produce, 0, 1, 'page', request)));
  const [batch] = body.topicData[0].partitionData[0].records;
  verifyBatch(batch);
  globalThis.result = new TextDecoder().decode(decodeRecords(batch)[0].value);
`;

test('encodes and decodes', async () => {
  const bundle = await build({
    stdin: {
      contents: entry,
      resolveDir: fileURLToPath(new URL('../../../src/core/protocol', import.meta.url)),
    },
    bundle: true,
    write: false,
    platform: 'browser',
    format: 'iife',
  });
  // Pass in the text codecs and typed arrays together, so that they share one realm as in a browser.
  const globals = { TextEncoder, TextDecoder, Uint8Array, DataView, ArrayBuffer };
  const page = createContext({ ...globals }, { codeGeneration: { strings: false, wasm: false } });
  runInContext(bundle.outputFiles[0]?.text ?? '', page);
  expect(page.result).toBe('a spool of thread');
});
