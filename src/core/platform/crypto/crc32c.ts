import type { Logger } from '../ports.ts';
import { importAddon } from '../process/addons.ts';

/** Computes the CRC-32C of `bytes[start, end)`, continuing from the checksum `before`. */
type Crc32c = (bytes: Uint8Array, start: number, end: number, before: number) => number;

/** Below this size (the measured break-even point), JavaScript is faster than a call into native code. */
const NATIVE_BYTES_MIN = 256;
/** The input for the self-test of the native addon. A correct CRC-32C of this string is `CHECK_SUM`. */
const CHECK_TEXT = '123456789';
const CHECK_SUM = 0xe3069283;

/**
 * Installs the native CRC-32C, which is several times faster on whole batches. `js` stays in use if the addon
 * is unavailable or fails its self-test.
 */
export async function installNativeCrc32c(
  { js, install }: { readonly js: Crc32c; readonly install: (crc32c: Crc32c) => void },
  logger: Logger,
): Promise<void> {
  try {
    const { crc32c } = await importAddon<typeof import('@node-rs/crc32')>('@node-rs/crc32');
    if (crc32c(CHECK_TEXT) !== CHECK_SUM) throw new Error('the native CRC-32C failed its self-test');
    install((bytes, start, end, before) =>
      end - start < NATIVE_BYTES_MIN
        ? js(bytes, start, end, before)
        : crc32c(bytes.subarray(start, end), before),
    );
  } catch (err) {
    logger.debug({ err }, 'CRC-32C is computed in JavaScript, which is slower');
  }
}

/** JavaScript computes the checksum of this many bytes in less time than it takes to load the addon. */
const LAZY_BYTES = 2 ** 18;

/** Calls `installNativeCrc32c` once that pays off, so that a process that writes a few records never loads the addon. */
export function installNativeCrc32cLater(...[ports, logger]: Parameters<typeof installNativeCrc32c>): void {
  let leftBytes = LAZY_BYTES;
  ports.install((bytes, start, end, before) => {
    leftBytes -= end - start;
    if (leftBytes <= 0) {
      ports.install(ports.js);
      void installNativeCrc32c(ports, logger);
    }
    return ports.js(bytes, start, end, before);
  });
}
