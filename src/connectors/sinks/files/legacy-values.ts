/**
 * Decodes Avro and Protobuf for `valueTypes: legacy`, as the `odradek/schema` deserializers do: times and
 * Protobuf enums are numbers, and decimals are bytes. Directories and indexes that already hold such values
 * must keep that representation.
 */

import type { Deserializer } from '../../../client/node.ts';
import { forClient } from '../../../core/client/serde.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { ValueError } from '../../../values/errors.ts';
import { ANY } from '../../../values/type.ts';
import { DEPTH_MAX, type Value } from '../../../values/value.ts';
import type { SinkRecord, SinkValue } from '../store.ts';

export class LegacyValues {
  #deserializer: Deserializer<unknown>;
  readonly #part: 'key' | 'value';
  readonly #omitted: readonly string[];

  private constructor(
    deserializer: Deserializer<unknown>,
    part: 'key' | 'value',
    omitted: readonly string[],
  ) {
    this.#deserializer = deserializer;
    this.#part = part;
    this.#omitted = omitted;
  }

  /** @param omitted the names of properties to leave out, at any depth */
  static async create(registry: string, part: 'key' | 'value', omitted: readonly string[] = []) {
    const { anySchema } = await import('../../../schemas/serdes/index.ts');
    return new LegacyValues(anySchema({ registry, isKey: part === 'key' }), part, omitted);
  }

  /** @throws SchemaRegistryError if the registry does not respond */
  async prepare(records: readonly SinkRecord[]): Promise<void> {
    this.#deserializer = forClient(this.#deserializer, { nodes: records[0]?.nodes });
    for (const { source } of records) {
      const bytes = source[this.#part];
      const load = () => bytes && this.#deserializer.prepareFor?.(bytes, source.topic, source.headers);
      try {
        // A new schema may need two loads: one to find its format, and one to build its reader.
        for (let loading = load(); loading; loading = load()) await loading;
      } catch (error) {
        // Rethrow only if the registry is unavailable. For other errors, the record is rejected later, when
        // it is decoded.
        if (isOutage(asError(error))) throw error;
      }
    }
  }

  /**
   * Decodes an Avro or Protobuf key or value again, in the representation of `valueTypes: legacy`. Other
   * formats are returned unchanged. Call `prepare` first.
   * @throws ValueError
   */
  of(typed: SinkValue | null, { source }: SinkRecord): SinkValue | null {
    const bytes = source[this.#part];
    if (!bytes || (typed?.schemaType !== 'AVRO' && typed?.schemaType !== 'PROTOBUF')) return typed;
    try {
      const plain = this.#deserializer.deserialize(bytes, source.topic, source.headers);
      return { ...typed, value: this.#valueOf(plain, 0), type: ANY };
    } catch (cause) {
      throw new ValueError('', asError(cause).message, { cause });
    }
  }

  #valueOf(plain: unknown, depth: number): Value {
    if (depth > DEPTH_MAX) throw new RangeError(`the value is nested deeper than ${DEPTH_MAX} levels`);
    if (typeof plain !== 'object' || plain === null || plain instanceof Uint8Array)
      return (plain ?? null) as Value;
    if (Array.isArray(plain)) return plain.map((item) => this.#valueOf(item, depth + 1));
    const fields = new Map<string, Value>();
    for (const [name, each] of Object.entries(plain))
      if (each !== undefined && !this.#omitted.includes(name))
        fields.set(name, this.#valueOf(each, depth + 1));
    return fields;
  }
}

const isOutage = (error: Error): boolean =>
  error.name === 'SchemaRegistryError' &&
  !('errorCode' in error && String(error.errorCode).startsWith('404'));
