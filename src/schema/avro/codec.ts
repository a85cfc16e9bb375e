import type { Codec } from '../codec.ts';
import type { WholeSchema } from '../serde.ts';

export function avroCodec(_: WholeSchema): Codec {
  throw new TypeError('this schema language has no typed codec');
}
