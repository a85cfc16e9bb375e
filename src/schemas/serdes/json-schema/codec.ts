/**
 * Converts between JSON Schema records and the typed value model. Like Confluent's deserializers by default,
 * it does not validate when decoding.
 */

import { conform } from '../../../values/conform.ts';
import { ValueError } from '../../../values/errors.ts';
import { parseJson, printJson } from '../../../values/json.ts';
import type { Codec } from '../codec.ts';
import type { ResolvedSchema } from '../schema-loader.ts';
import { modelOf } from './model.ts';
import { validatorOf } from './validator.ts';

const decoder = new TextDecoder('utf-8', { fatal: true });
const encoder = new TextEncoder();

export function jsonSchemaCodec(schema: ResolvedSchema): Codec {
  const type = modelOf(schema);
  return {
    decode: (payload) => ({ value: parseJson(decoder.decode(payload.rest())), type }),
    encoder() {
      const validate = validatorOf(schema, false);
      return {
        type,
        indexes: new Uint8Array(0),
        encode(value, options) {
          const json = printJson(conform(value, type, options), { numbers: 'bare' });
          const violation = validate(json);
          if (violation) throw new ValueError(pathOf(violation.location), violation.reason);
          return encoder.encode(json);
        },
      };
    },
  };
}

/** Converts a JSON pointer such as `#/items/2/price` to `items[2].price`. */
function pathOf(location: string): string {
  const steps = location.split('/').slice(1);
  const names = steps.map((step) => decodeURI(step).replaceAll('~1', '/').replaceAll('~0', '~'));
  return names
    .map((name) => (/^\d+$/.test(name) ? `[${name}]` : `.${name}`))
    .join('')
    .replace(/^\./, '');
}
