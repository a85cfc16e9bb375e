/**
 * `make bench ONLY=validation`: the CPU time that a leader spends on validating produced records, per GB of uncompressed
 * records. The values are JSON, in batches of 16 KiB (the default of Java's producer) and 256 KiB.
 */

import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import {
  COMPRESSION,
  type CompressionId,
  loadCompressor,
  setCodecLoader,
} from '../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../src/core/protocol/codecs/native.ts';
import { readBatchHeader } from '../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../src/core/protocol/records/record-batch-builder.ts';
import { DEFAULT_LOG_CONFIG } from '../../src/core/storage/log/log-config.ts';
import { checkRecords } from '../../src/core/storage/log/writing/record-checks.ts';
import { jsonValue } from './json-value.ts';

const GB = 1e9;
const ROUND_BYTES = 40e6;
const ROUNDS = 3;
const DISTINCT_BYTES = 2 ** 21;
const NOW_MS = 1_700_000_000_000;

function measure(compression: CompressionId, valueBytes: number, batchBytes: number): string {
  const batches = Array.from({ length: DISTINCT_BYTES / batchBytes }, () => {
    const builder = new RecordBatchBuilder({ sizeBytesMax: batchBytes, compression });
    while (builder.tryAppend({ timestamp: NOW_MS + builder.count, key: null, value: jsonValue(valueBytes) }));
    const plainBytes = builder.sizeBytes;
    const batch = builder.build();
    return { batch, header: readBatchHeader(batch), plainBytes };
  });
  const round = (): number => {
    const before = process.cpuUsage();
    let bytes = 0;
    while (bytes < ROUND_BYTES) {
      for (const { batch, header, plainBytes } of batches) {
        checkRecords(header, batch, DEFAULT_LOG_CONFIG, NOW_MS);
        bytes += plainBytes;
      }
    }
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 1e6 / (bytes / GB);
  };
  return (Array.from({ length: ROUNDS }, round).sort((a, b) => a - b)[ROUNDS >> 1] as number).toFixed(2);
}

setCodecLoader(nodeCodecs(silentLogger));
console.log(`CPU seconds per GB, median of ${ROUNDS} rounds, Node.js ${process.versions.node}\n`);
console.log(
  '| compression | 100 B, 16 KiB batches | 1 KiB, 16 KiB batches | 100 B, 256 KiB batches | 1 KiB, 256 KiB batches |',
);
console.log('| --- | --- | --- | --- | --- |');
for (const [name, id] of Object.entries(COMPRESSION)) {
  await loadCompressor(id);
  const cells = [2 ** 14, 2 ** 18].flatMap((batchBytes) =>
    [100, 1024].map((bytes) => measure(id, bytes, batchBytes)),
  );
  console.log(`| ${name} | ${cells.join(' | ')} |`);
}
