/** Parses the header of HAProxy's PROXY protocol, versions 1 and 2. It performs no I/O. */

import { isIP } from 'node:net';
import { canonicalAddress } from '../../platform/text/address.ts';
import { ProtocolError } from '../../protocol/errors/protocol-error.ts';

export interface ProxyHeader {
  /** The size of the header. The client's own bytes follow it. */
  readonly bytes: number;
  /** The client's `address:port`. Undefined for a connection of the proxy itself, such as a health check. */
  readonly remote: string | undefined;
  /** Whether the proxy says that it has terminated the client's TLS. Only version 2 can. */
  readonly isEncrypted: boolean;
}

const V1_SIGNATURE = Buffer.from('PROXY ');
const V1_BYTES_MAX = 107;
const V2_SIGNATURE = Buffer.from('\r\n\r\n\0\r\nQUIT\n');
const V2_FIXED_BYTES = 16;
const V2_LOCAL = 0x20;
const V2_PROXY = 0x21;
/** The size of one address, by the header's byte for TCP over IPv4 and over IPv6. */
const V2_ADDRESS_BYTES: Readonly<Record<number, number>> = { 17: 4, 33: 16 };
const PP2_TYPE_SSL = 0x20;
const PP2_CLIENT_SSL = 0x01;

/**
 * Parses the start of a stream. Returns undefined if more bytes are needed.
 * @throws ProtocolError
 */
export function parseProxyHeader(start: Buffer): ProxyHeader | undefined {
  const matches = (signature: Buffer) =>
    signature.subarray(0, start.length).equals(start.subarray(0, signature.length));
  if (matches(V1_SIGNATURE)) return parseVersion1(start);
  if (matches(V2_SIGNATURE)) return parseVersion2(start);
  throw new ProtocolError('the connection does not start with a PROXY protocol header');
}

function parseVersion1(start: Buffer): ProxyHeader | undefined {
  const end = start.subarray(0, V1_BYTES_MAX).indexOf('\r\n');
  if (end < 0 && start.length < V1_BYTES_MAX) return undefined;
  if (end < 0) throw new ProtocolError(`the PROXY protocol header is longer than ${V1_BYTES_MAX} bytes`);
  const line = start.toString('latin1', 0, end);
  const bytes = end + 2;
  if (/^PROXY UNKNOWN( |$)/.test(line)) return { bytes, remote: undefined, isEncrypted: false };
  const [, family, source = '', port] =
    /^PROXY TCP([46]) ([\da-fA-F:.]+) \S+ (\d{1,5}) \d{1,5}$/.exec(line) ?? [];
  if (isIP(source) !== Number(family) || Number(port) > 0xffff)
    throw new ProtocolError('the PROXY protocol header is malformed');
  return { bytes, remote: `${canonicalAddress(source)}:${Number(port)}`, isEncrypted: false };
}

function parseVersion2(start: Buffer): ProxyHeader | undefined {
  if (start.length < V2_FIXED_BYTES) return undefined;
  const command = start.readUInt8(12);
  if (command !== V2_LOCAL && command !== V2_PROXY)
    throw new ProtocolError('the PROXY protocol header has an unknown version or command');
  const bytes = V2_FIXED_BYTES + start.readUInt16BE(14);
  if (start.length < bytes) return undefined;
  const size = V2_ADDRESS_BYTES[start.readUInt8(13)];
  if (command === V2_LOCAL || size === undefined) return { bytes, remote: undefined, isEncrypted: false };
  // The source and destination addresses come first, then their ports, then optional fields.
  const body = start.subarray(V2_FIXED_BYTES, bytes);
  if (body.length < 2 * size + 4) throw new ProtocolError('the PROXY protocol header lacks its addresses');
  const source = body.subarray(0, size);
  const address = size === 4 ? source.join('.') : source.toString('hex').replace(/(.{4})(?!$)/g, '$1:');
  const remote = `${canonicalAddress(address)}:${body.readUInt16BE(2 * size)}`;
  return { bytes, remote, isEncrypted: mentionsTls(body.subarray(2 * size + 4)) };
}

/** Each field has a type of one byte, a length of two, and a value. */
function mentionsTls(fields: Buffer): boolean {
  let isEncrypted = false;
  for (let at = 0; at < fields.length;) {
    const end = at + 3 + (at + 3 <= fields.length ? fields.readUInt16BE(at + 1) : 0);
    if (end > fields.length) throw new ProtocolError('the PROXY protocol header has a truncated field');
    if (fields[at] === PP2_TYPE_SSL && end > at + 3)
      isEncrypted = (fields.readUInt8(at + 3) & PP2_CLIENT_SSL) !== 0;
    at = end;
  }
  return isEncrypted;
}
