/**
 * Portable codecs in JavaScript and WebAssembly. Each is imported on first use, so browser bundlers can put
 * it in a separate chunk.
 */

import { COMPRESSION, type Codec, type CodecLoader } from './compression.ts';

export const javascriptCodecs: CodecLoader = async (id): Promise<Codec> => {
  switch (id) {
    case COMPRESSION.gzip:
      return (await import('./gzip.ts')).gzipCodec;
    case COMPRESSION.snappy: {
      const [{ snappyCodec }, { snappyCompress, snappyUncompress }] = await Promise.all([
        import('./snappy.ts'),
        import('./snappy-block.ts'),
      ]);
      return snappyCodec({ compress: snappyCompress, uncompress: snappyUncompress });
    }
    case COMPRESSION.lz4:
      return (await import('./lz4.ts')).lz4Codec();
    case COMPRESSION.zstd: {
      const { zstdCodec } = await import('./zstd.ts');
      const unable = () => {
        throw new Error('zstd is loaded for decompression only: await loadCompressor first');
      };
      // Load the WebAssembly module only when the caller needs to compress. It uses 10 MB of memory, and
      // decompression works without it.
      const whole = async () => {
        const { Zstd } = await import('@hpcc-js/wasm-zstd');
        const zstd = await Zstd.load();
        return zstdCodec((bytes, level) => zstd.compress(bytes, level));
      };
      return { ...zstdCodec(unable), whole };
    }
    default:
      throw new Error(`there is no codec ${id}`);
  }
};
