import { javascriptCodecs } from '../../src/protocol/codecs/javascript.ts';
import { COMPRESSION, setCodec } from '../../src/protocol/compression.ts';
import { Producing } from './producing.ts';
import { together, type WorkloadKind } from './workload.ts';

const NAMES = ['gzip', 'snappy', 'lz4', 'zstd'] as const;

// Load the codecs up front, because loading takes real time and runs use virtual time.
for (const name of NAMES) setCodec(COMPRESSION[name], await javascriptCodecs(COMPRESSION[name]));

/** An additional producer that writes compressed batches to the main topic. */
export const compressed: WorkloadKind = {
  name: 'compressed',
  pausesMs: [0, 0, 0, 2000],
  start: (context) => {
    const compression = context.random.pick(NAMES);
    return together([new Producing(context, { name: 'z0', producer: { compression } })]);
  },
};
