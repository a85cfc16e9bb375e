import { spawnSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import { avro } from '../../../../src/schemas/registry/formats/avro/index.ts';
import { hasJava, kafkaClassPath } from '../../../compat/kafka-jars.ts';
import { QUICK_JVM } from '../../../counterparts/java.ts';
import { randomAvroTwins } from './random-avro.ts';

describe.skipIf(!hasJava)('Apache Avro (needs java and maven)', () => {
  test('agrees on the compatibility and canonical text of 5,000 random pairs', () => {
    const twins = Array.from({ length: 2_500 }, (_, seed) => randomAvroTwins(seed));
    const pairs = twins.flatMap(([first, second]) => [[first, second] as const, [second, first] as const]);
    const { stdout, stderr } = spawnSync(
      'java',
      [...QUICK_JVM, '-cp', kafkaClassPath(), 'test/schemas/registry/formats/AvroVerdicts.java'],
      { input: pairs.map((pair) => pair.join('\t')).join('\n'), encoding: 'utf8', maxBuffer: 1e9 },
    );
    expect(stderr).toBe('');
    const results = stdout.trimEnd().split('\n');
    expect(results).toHaveLength(pairs.length);
    const compatible = results.filter((result) => result.startsWith('true')).length;
    expect(compatible / pairs.length).toBeGreaterThan(0.2);
    expect(compatible / pairs.length).toBeLessThan(0.8);
    for (const [at, [reader, writer]] of pairs.entries()) {
      const [verdict, text] = (results[at] ?? '').split('\t');
      const parsed = avro.parse(reader, []);
      const incompatibilities = avro.incompatibilities(parsed, avro.parse(writer, []));
      expect({ reader, writer, incompatibilities, readable: incompatibilities.length === 0 }).toMatchObject({
        readable: verdict === 'true',
      });
      expect(avro.canonical(parsed)).toBe(text);
    }
  });
});
