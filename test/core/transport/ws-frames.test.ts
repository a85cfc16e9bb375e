import type { Writable } from 'node:stream';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import * as ws from 'ws';
import { Slabs } from '../../../src/core/platform/slabs.ts';
import {
  interceptPlainFrames,
  type Receiver,
  wholeFrame,
} from '../../../src/core/transport/websocket/ws-frames.ts';

const internals = ws as unknown as {
  Receiver: new (options: object) => Receiver & Writable;
  Sender: { frame(data: Buffer, options: object): Buffer[] };
};
const PAYLOAD_BYTES_MAX = 300;

/** Returns what a receiver emits, up to its first error, and how many messages bypassed it. */
function receive(chunks: readonly Buffer[], isServer: boolean, isIntercepted: boolean, slabs?: Slabs) {
  const receiver = new internals.Receiver({
    isServer,
    maxPayload: PAYLOAD_BYTES_MAX,
    skipUTF8Validation: true,
  });
  const events: string[] = [];
  let bypassed = 0;
  receiver.on('message', (data: Buffer, isBinary) => events.push(`${isBinary} ${data.toString('hex')}`));
  for (const name of ['ping', 'pong', 'conclude']) receiver.on(name, () => events.push(name));
  receiver.on('error', () => {});
  if (isIntercepted)
    interceptPlainFrames(
      receiver,
      (parts) => {
        bypassed++;
        events.push(`true ${Buffer.concat(parts).toString('hex')}`);
      },
      slabs,
    );
  // The receiver unmasks in place.
  for (const chunk of chunks) receiver.write(Buffer.from(chunk));
  return { events, error: receiver.errored?.message, bypassed };
}

const mostly = <T>(usual: T, ...others: T[]) => fc.constantFrom(...new Array<T>(12).fill(usual), ...others);
const frames = fc.array(
  fc.record({
    opcode: mostly(2, 0, 0, 1, 8, 9, 10),
    fin: mostly(true, false),
    rsv1: mostly(false, true),
    isMaskWrong: mostly(false, true),
    maskByte: mostly(-1, 0, 1, 2, 3),
    bytes: mostly(5, 0, 1, 125, 126, PAYLOAD_BYTES_MAX, PAYLOAD_BYTES_MAX + 1, 70_000),
    // The second value is the start of a frame.
    fill: fc.constantFrom(7, 0x82),
  }),
  { maxLength: 8 },
);

test('any frames in any chunks give the same messages and errors as `ws` alone', async () => {
  let bypassed = 0;
  const property = fc.property(frames, fc.array(fc.nat(40)), fc.boolean(), (list, sizes, isServer) => {
    const encoded = list.map(({ bytes, fill, isMaskWrong, maskByte, ...options }) => {
      const generateMask = (mask: Buffer) => maskByte >= 0 && mask.writeUInt8(9, maskByte);
      const masking = { mask: isServer !== isMaskWrong, maskBuffer: Buffer.alloc(4), generateMask };
      return Buffer.concat(internals.Sender.frame(Buffer.alloc(bytes, fill), { ...options, ...masking }));
    });
    let rest = Buffer.concat(encoded);
    const split = sizes.map((size) => {
      const chunk = rest.subarray(0, size);
      rest = rest.subarray(size);
      return chunk;
    });
    for (const all of [encoded, [Buffer.concat(encoded)], [...split, rest]]) {
      const chunks = all.filter(({ length }) => length > 0);
      for (const slabs of [undefined, new Slabs()]) {
        const intercepted = receive(chunks, isServer, true, slabs);
        bypassed += intercepted.bypassed;
        expect({ ...intercepted, bypassed: 0 }).toEqual(receive(chunks, isServer, false));
      }
    }
  });
  await fc.assert(property, { numRuns: 1000 });
  expect(bypassed).toBeGreaterThan(1000);
});

test.each([0, 1, 125, 126, 65_535, 65_536])('a frame of %i bytes equals that of `ws`', (bytes) => {
  const data = Buffer.alloc(bytes, 'abc');
  for (const mask of [false, true]) {
    const options = { opcode: 2, fin: true, mask, maskBuffer: Buffer.alloc(4), generateMask() {} };
    const frame = wholeFrame([data.subarray(0, 1), data.subarray(1)], bytes, mask);
    expect(frame.equals(Buffer.concat(internals.Sender.frame(data, options)))).toBe(true);
  }
});
