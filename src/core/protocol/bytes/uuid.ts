/**
 * 16-byte identifiers (topic, directory, cluster and incarnation ids) in Kafka's text form: 22 characters of
 * unpadded base64url.
 */

const UUID_BYTES = 16;
const UUID_CHARS = 22;

/** Kafka's "no id": sixteen zero bytes. */
export const ZERO_UUID = 'AAAAAAAAAAAAAAAAAAAAAA';

const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

const VALUE_OF_CHAR = new Int8Array(128).fill(-1);
for (let value = 0; value < ALPHABET.length; value++) VALUE_OF_CHAR[ALPHABET.charCodeAt(value)] = value;

/** Formats 16 bytes in the dashed hexadecimal form of RFC 9562. */
export function guidFromBytes(bytes: Uint8Array): string {
  const digits = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
  return digits.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5');
}

/**
 * Parses 32 hexadecimal digits, ignoring dashes.
 * @throws RangeError for any other input
 */
export function guidToBytes(guid: string): Uint8Array {
  const digits = guid.replaceAll('-', '');
  if (!/^[\da-f]{32}$/i.test(digits))
    throw new RangeError(`not a guid: ${JSON.stringify(guid.slice(0, 64))}`);
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}

/** Formats 16 bytes as base64url. The inverse of `uuidToBytes`. */
export function uuidFromBytes(bytes: Uint8Array): string {
  if (bytes.length !== UUID_BYTES)
    throw new RangeError(`a uuid has ${UUID_BYTES} bytes, not ${bytes.length}`);
  let text = '';
  let bits = 0;
  let bitCount = 0;
  for (const byte of bytes) {
    bits = ((bits << 8) | byte) & 0xffff;
    bitCount += 8;
    while (bitCount >= 6) {
      bitCount -= 6;
      text += ALPHABET[(bits >>> bitCount) & 63];
    }
  }
  return text + ALPHABET[(bits << (6 - bitCount)) & 63];
}

/**
 * Creates a version 4 UUID (RFC 9562) from 16 random bytes. Like Kafka, it avoids a leading dash, which would
 * be parsed as a command-line option.
 */
export function uuidFrom(randomBytes: Uint8Array): string {
  const bytes = randomBytes.slice();
  bytes[6] = ((bytes[6] ?? 0) & 0x0f) | 0x40;
  bytes[8] = ((bytes[8] ?? 0) & 0x3f) | 0x80;
  const text = uuidFromBytes(bytes);
  if (!text.startsWith('-')) return text;
  bytes[0] = (bytes[0] ?? 0) & 0x7f;
  return uuidFromBytes(bytes);
}

/** Parses a base64url UUID. Throws a `RangeError` if it is invalid. */
export function uuidToBytes(uuid: string): Uint8Array {
  if (!isUuid(uuid)) throw new RangeError(`not a uuid: ${JSON.stringify(uuid.slice(0, 64))}`);
  const bytes = new Uint8Array(UUID_BYTES);
  let bits = 0;
  let bitCount = 0;
  let position = 0;
  for (let i = 0; i < UUID_CHARS; i++) {
    bits = ((bits << 6) | (VALUE_OF_CHAR[uuid.charCodeAt(i)] ?? 0)) & 0xffff;
    bitCount += 6;
    if (bitCount >= 8) {
      bitCount -= 8;
      bytes[position++] = (bits >>> bitCount) & 0xff;
    }
  }
  return bytes;
}

/**
 * Returns whether `text` is a canonical base64url UUID. The last character carries only two data bits, so its
 * other four must be zero.
 */
export function isUuid(text: string): boolean {
  if (text.length !== UUID_CHARS) return false;
  for (let i = 0; i < UUID_CHARS; i++) {
    if ((VALUE_OF_CHAR[text.charCodeAt(i)] ?? -1) < 0) return false;
  }
  return ((VALUE_OF_CHAR[text.charCodeAt(UUID_CHARS - 1)] ?? 0) & 15) === 0;
}
