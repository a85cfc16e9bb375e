/** Gives `public` a rival for each built-in function, operator, type and catalog that the connectors mention. */
import { readdirSync, readFileSync } from 'node:fs';
import type { Fixture } from '../sources/support.ts';

const words = new Set(
  readdirSync('src/connectors', { recursive: true, encoding: 'utf8' })
    .filter((file) => /(postgres|table-outbox).*\.ts$/.test(file))
    .flatMap((file) => readFileSync(`src/connectors/${file}`, 'utf8').match(/\b[a-z][a-z0-9_]+\b/g) ?? []),
);

/** A sequence counts the calls, because no rollback undoes that. PL/pgSQL cannot take "any", so those rivals only fail. */
const SHADOWS = `CREATE SEQUENCE public.calls; GRANT ALL ON public.calls TO PUBLIC;
DO $do$ DECLARE r record; words name[] := '{${[...words].map((word) => `"${word}"`)}}';
  body text := $b$LANGUAGE plpgsql AS $f$ BEGIN PERFORM pg_catalog.nextval('public.calls'); RAISE 'a rival was called'; END $f$ $b$;
BEGIN
  FOR r IN SELECT proname, pg_get_function_identity_arguments(oid) AS args, prorettype::regtype AS result, proretset,
      2276 = ANY(proargtypes) AS takes_any FROM pg_proc WHERE pronamespace = 11 AND proname = ANY(words) LOOP BEGIN
    EXECUTE format('CREATE FUNCTION public.%I(%s) RETURNS %s %s %s', r.proname, r.args, CASE WHEN r.proretset THEN 'SETOF' END,
      r.result, CASE WHEN r.takes_any THEN $b$LANGUAGE internal AS 'shell_in'$b$ ELSE body END);
  EXCEPTION WHEN feature_not_supported OR invalid_function_definition OR syntax_error THEN END; END LOOP;
  FOR r IN SELECT oid, oprname, oprleft::regtype AS l, oprright::regtype AS r, oprresult::regtype AS result FROM pg_operator
      WHERE oprnamespace = 11 AND oprkind = 'b' AND oprname::text ~ '^([-+*/=<>]|<[>=]|>=|[|][|]|->>|!?~~?[*]?)$' LOOP BEGIN
    EXECUTE format('CREATE FUNCTION public.o%s(%s, %s) RETURNS %s %s', r.oid, r.l, r.r, r.result, body);
    EXECUTE format('CREATE OPERATOR public.%s (LEFTARG = %s, RIGHTARG = %s, FUNCTION = public.o%s)', r.oprname, r.l, r.r, r.oid);
  EXCEPTION WHEN feature_not_supported THEN END; END LOOP;
  FOR r IN SELECT typname FROM pg_type WHERE typnamespace = 11 AND typname = ANY(words) LOOP
    EXECUTE format('CREATE TABLE public.%I ()', r.typname);
  END LOOP;
  -- These fit better than the built-in ones, so they win even if pg_catalog comes first.
  EXECUTE 'CREATE FUNCTION public.quote_ident(name) RETURNS text ' || body;
  EXECUTE 'CREATE FUNCTION public.unnest(int2vector) RETURNS SETOF int2 ' || body;
  EXECUTE 'CREATE FUNCTION public.num_nulls(timestamptz) RETURNS int ' || body;
  FOR r IN SELECT oid::regtype AS type, symbol, place FROM pg_type, unnest('{=,<,<=,>}'::text[]) WITH ORDINALITY s(symbol, place)
      WHERE typtype IN ('d', 'e') AND typnamespace = 'public'::regnamespace LOOP
    EXECUTE format('CREATE FUNCTION public.d%s(%s, %2$s) RETURNS bool %s', r.place, r.type, body);
    EXECUTE format('CREATE OPERATOR public.%s (LEFTARG = %s, RIGHTARG = %2$s, FUNCTION = public.d%s)', r.symbol, r.type, r.place);
  END LOOP;
END $do$;`;

export interface Shadowed {
  /** The URL of a superuser whose search path has `public` before `pg_catalog`. */
  readonly url: string;
  wasCalled(): Promise<boolean>;
}

export async function shadowBuiltIns(f: Fixture): Promise<Shadowed> {
  await f.sql(
    `${SHADOWS} CREATE ROLE ${f.name} LOGIN SUPERUSER; ALTER ROLE ${f.name} SET search_path = public, pg_catalog`,
  );
  return {
    url: f.url.replace('postgres@', `${f.name}@`),
    wasCalled: async () => (await f.sql('SELECT is_called FROM calls'))[0] === 't',
  };
}
