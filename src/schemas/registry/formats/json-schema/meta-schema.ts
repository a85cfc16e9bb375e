/**
 * Checks a JSON schema against the meta-schema of its draft.
 *
 * This uses Ajv, although the serializers use `@cfworker/json-schema`, which needs no code generation and so
 * works under a Content Security Policy. That library cannot replace Ajv here: it overflows the stack within
 * the permitted nesting depth, throws on a lone surrogate in a property name, and would block the event loop
 * several times longer for a large schema.
 */
import { Ajv, type Options } from 'ajv';
import { Ajv2019 } from 'ajv/dist/2019.js';
import { Ajv2020 } from 'ajv/dist/2020.js';
import AjvDraft4 from 'ajv-draft-04';
import { InvalidSchema } from '../format.ts';

/**
 * The options for the Ajv validator. They disable `format` checks, so that, for example, an `$id` need not be
 * a valid URI.
 */
const OPTIONS: Options = { strict: false, validateFormats: false, logger: false };

/**
 * Disables the validator's `uniqueItems` check. Duplicates in a schema's lists, such as `enum`, are harmless,
 * and searching thousands of values for them takes seconds.
 */
function lenient<Validator extends Ajv>(ajv: Validator): Validator {
  ajv.removeKeyword('uniqueItems');
  return ajv;
}

interface Draft {
  readonly url: RegExp;
  readonly metaSchema: string;
  readonly validator: () => Pick<Ajv, 'validate' | 'errors'>;
}

/** Draft 7 is a superset of draft 6, and is the default for a schema without `$schema`. */
const DRAFT_7: Draft = {
  url: /draft-0[67]/,
  metaSchema: 'http://json-schema.org/draft-07/schema',
  validator: once(() => lenient(new Ajv(OPTIONS))),
};
const DRAFTS: readonly Draft[] = [
  {
    url: /draft-04/,
    metaSchema: 'http://json-schema.org/draft-04/schema',
    validator: once(() => lenient(new AjvDraft4.default(OPTIONS))),
  },
  DRAFT_7,
  {
    url: /draft\/2019-09/,
    metaSchema: 'https://json-schema.org/draft/2019-09/schema',
    validator: once(() => lenient(new Ajv2019(OPTIONS))),
  },
  {
    url: /draft\/2020-12/,
    metaSchema: 'https://json-schema.org/draft/2020-12/schema',
    validator: once(() => lenient(new Ajv2020(OPTIONS))),
  },
];

/**
 * Validates a JSON schema against the meta-schema of `draft`.
 * @throws InvalidSchema
 */
export function checkJsonSchema(schema: unknown, draft: string): void {
  const { metaSchema, validator } = DRAFTS.find(({ url }) => url.test(draft)) ?? DRAFT_7;
  const ajv = validator();
  if (ajv.validate(metaSchema, schema)) return;
  const [error] = ajv.errors ?? [];
  throw new InvalidSchema(`#${error?.instancePath}: ${error?.message ?? 'not a valid JSON Schema'}`);
}

/** Creates a validator on first use, because compiling a meta-schema is slow. */
function once<Made>(make: () => Made): () => Made {
  let made: Made | undefined;
  return () => {
    made ??= make();
    return made;
  };
}
