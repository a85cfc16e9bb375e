/** Checks that generated code and pooled bytes change no result. */

import * as fc from 'fast-check';
import { afterEach, expect, test, vi } from 'vitest';
import { compileKafka } from '../../../src/core/protocol/encoding/kafka-compiler.ts';
import { KafkaReader } from '../../../src/core/protocol/encoding/kafka-reader.ts';
import { KafkaWriter } from '../../../src/core/protocol/encoding/kafka-writer.ts';
import { messageBytes } from '../../../src/core/protocol/encoding/message-bytes.ts';
import { PartsReader } from '../../../src/core/protocol/encoding/message-parts.ts';
import { compile } from '../../../src/core/protocol/encoding/schema-compiler.ts';
import { PROTOCOL_VERSION } from '../../../src/core/protocol/protocol-version.ts';
import type { Schema } from '../../../src/core/protocol/schema.ts';
import { anyDraft } from './support/arbitrary.ts';
import { declaredApis } from './support/declared-apis.ts';

afterEach(() => vi.unstubAllGlobals());

function outcomeOf(work: () => unknown): unknown {
  try {
    return work();
  } catch (error) {
    return String(error);
  }
}

/** Returns the results and errors of newly compiled codecs, for whole, old, shortened and invalid messages. */
function outcomes(schema: Schema<unknown>, value: unknown, kafkaVersion: number | undefined): unknown[] {
  const codec = compile(schema, 'message');
  const raw: Uint8Array[] = [];
  const wire = codec.encode(value, raw, PROTOCOL_VERSION) as unknown[];
  const inKafka = (version: number) => {
    const code = compileKafka(schema, 'message', { version, flexible: true });
    const writer = new KafkaWriter();
    code.write(writer, value);
    return [writer.whole(), code.read(new KafkaReader(writer.whole()))];
  };
  return [
    wire,
    outcomeOf(() => codec.encode(value, [], 1)),
    ...[null, {}].map((invalid) => outcomeOf(() => codec.encode(invalid, [], PROTOCOL_VERSION))),
    ...[wire, wire.slice(0, 1), [...wire, 1], [[], 'x'], 1].map((each) =>
      outcomeOf(() => codec.decode(each, new PartsReader(raw))),
    ),
    kafkaVersion !== undefined && outcomeOf(() => inKafka(kafkaVersion)),
  ];
}

test('the codecs of all APIs work alike where code generation is forbidden', async () => {
  const forbidden = vi.fn(() => {
    throw new EvalError('Code generation from strings disallowed for this context');
  });
  for (const { name, request, response, kafka } of declaredApis.values()) {
    for (const schema of [request, response]) {
      const [value] = await fc.sample(anyDraft(schema), { numRuns: 1 });
      const unrolled = outcomes(schema, value, kafka?.versions[1]);
      vi.stubGlobal('Function', new Proxy(Function, { construct: forbidden }));
      const looped = outcomes(schema, value, kafka?.versions[1]);
      vi.unstubAllGlobals();
      expect(unrolled, name).toEqual(looped);
    }
  }
  expect(forbidden).toHaveBeenCalled();
});

test('the bytes of messages start as zeros and never overlap', () => {
  const arrays = Array.from({ length: 250 }, (_, index) => {
    const bytes = messageBytes(5 * index);
    expect([bytes.length, bytes.some(Boolean)]).toEqual([5 * index, false]);
    return bytes.fill(index);
  });
  expect(arrays.every((bytes, index) => bytes.every((byte) => byte === index))).toBe(true);
});
