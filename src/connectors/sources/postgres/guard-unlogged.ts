/**
 * The part of the guard that runs before `ALTER TABLE`. PostgreSQL rejects `SET UNLOGGED` for a published table, and
 * only the text of the statement names the table before that.
 *
 * This function runs as the role of the migration, so that the name resolves as it will in the statement. It cannot
 * change a publication. Instead it runs `SET LOGGED` on the table, which changes nothing but requires ownership, and
 * the privileged part of the guard recognizes that statement by a comment.
 */

import { CATALOG_PATH, EQUALS, stringOf } from '../../postgres/names.ts';

const re = String.raw;

/** A regular expression cannot count, so it follows nested comments only to this depth. */
const COMMENT_DEPTH_MAX = 5;
const blockComment = (depth: number): string =>
  re`/\*(?:[^/*]|/(?!\*)|\*(?!/)${depth > 1 ? `|${blockComment(depth - 1)}` : ''})*\*/`;

const LETTER = re`[^\x01-\x40\x5b-\x5e\x60\x7b-\x7f]`;
const ESCAPED_STRING = re`'(?:[^'\\]|\\.|'')*'`;
/** All tokens that matter, except plain and dollar-quoted strings, whose patterns depend on the session and the text. */
const TOKEN = [
  re`--[^\n\r]*`,
  blockComment(COMMENT_DEPTH_MAX),
  `[eE]${ESCAPED_STRING}`,
  '(?:"[^"]*")+',
  `${LETTER}(?:${LETTER}|[0-9$])*`,
  '[;.,()*]',
].join('|');
const DOLLAR_TAG = `[$]((?:${LETTER}(?:${LETTER}|[0-9])*)?)(?=[$])`;
const DOLLAR_STRING = '|[$]%1$s[$](?:[^$]|[$](?!%1$s[$]))*[$]%1$s[$]';

/** Writes a pattern for a statement whose tokens each end with U+0001. A space stands for that character. */
const ofTokens = (pattern: string): string => stringOf(pattern.replaceAll(' ', re`\u0001`));
const SETS_UNLOGGED = ofTokens(
  '(?i)^alter table (?:if exists )?(?:only )?(?:[(] )?((?:[^ ]+ [.] )*[^ ]+) (?:[)*] |(?:.* )?, )?set unlogged (?:,|$)',
);

/** The second frame of a context quotes the statement that a function runs, in the language of `lc_messages`. */
const QUOTES = re`"\u00ab\u00bb\u201c\u201d\u300c\u300d`;
const QUOTE = `(?:[${QUOTES}]|<<|>>)`;
const BEFORE_FRAME = re`^[^\n]*\n[^${QUOTES}<>]*${QUOTE}`;
const AFTER_FRAME = re`${QUOTE}\n[^\n]*PL/.*`;

/** Sets `targets` to one element for each `ALTER TABLE` in `batch`: the table that it makes unlogged, or null. */
const PARSE = `SELECT array_agg(replace(substring(words FROM ${SETS_UNLOGGED}), chr(1), '') ORDER BY number)
            FILTER (WHERE words ~* ${ofTokens('^alter table ')}),
          bool_or(words ~* ${ofTokens('^(rollback|abort) ')})
        INTO targets, rolls_back
        FROM (SELECT number, string_agg(token || chr(1), '' ORDER BY place) AS words
          FROM (SELECT m[1] AS token, place, count(*) FILTER (WHERE m[1] = ';') OVER (ORDER BY place) AS number
            FROM regexp_matches(batch, concat(${stringOf(`${TOKEN}|`)},
              CASE current_setting('standard_conforming_strings') WHEN 'on' THEN ${stringOf("'[^']*'")} ELSE ${stringOf(ESCAPED_STRING)} END,
              (SELECT string_agg(DISTINCT format('${DOLLAR_STRING}', tag[1]), '') FROM regexp_matches(batch, ${stringOf(DOLLAR_TAG)}, 'g') tag)),
              'g') WITH ORDINALITY matches(m, place)) tokens
          WHERE token !~ '^(;|--|/[*])' GROUP BY number) statements;`;

/** The comment with which this function asks the other one to unpublish a table. */
export const unpublishRequest = (slot: string): string => `/* ${slot} unpublishes this table */`;

/**
 * PostgreSQL does not say which statement of a batch is running, so a setting keeps the targets of those that remain.
 * A rollback would rewind that setting, so in such a batch all targets count for each statement. A `SET` clause would
 * hide the caller's search path, so the function changes the path itself, and qualifies all names outside that section.
 */
export const unloggedBody = (slot: string, publications: readonly string[]): string => `DECLARE
  path pg_catalog.text := pg_catalog.current_setting('search_path'); stack pg_catalog.text; batch pg_catalog.text;
  setting pg_catalog.text; stamp pg_catalog.text; targets pg_catalog.text[]; rolls_back boolean; target pg_catalog.text;
  relation pg_catalog.regclass;
BEGIN
  PERFORM pg_catalog.set_config('search_path', '${CATALOG_PATH}', true);
  GET DIAGNOSTICS stack = PG_CONTEXT;
  batch := CASE WHEN strpos(stack, chr(10)) = 0 THEN current_query()
    ELSE regexp_replace(regexp_replace(stack, ${stringOf(BEFORE_FRAME)}, ''), ${stringOf(AFTER_FRAME)}, '') END;
  IF batch ~* 'unlogged' THEN
    setting := 'odradek.${slot}_' || cardinality(string_to_array(stack, 'PL/'));
    stamp := extract(epoch FROM statement_timestamp()) || ' ' || octet_length(batch);
    targets := nullif(current_setting(setting, true), '')::text[];
    IF targets[1] = stamp THEN targets := targets[2:];
    ELSIF targets[1] = stamp || ' all' THEN targets := targets[2:]; rolls_back := true;
    ELSE ${PARSE}
      IF rolls_back THEN PERFORM set_config(setting, ((stamp || ' all') || array_remove(targets, NULL))::text, false); END IF;
    END IF;
    IF rolls_back IS NOT TRUE THEN
      PERFORM set_config(setting, CASE WHEN cardinality(targets) > 1 THEN (stamp || targets[2:])::text ELSE '' END, false);
      targets := targets[1:1];
    END IF;
  END IF;
  targets := coalesce(array_remove(targets, NULL), '{}');
  PERFORM set_config('search_path', path, true);
  FOREACH target IN ARRAY targets LOOP
    relation := pg_catalog.to_regclass(target);
    IF EXISTS (SELECT FROM pg_catalog.pg_publication_rel JOIN pg_catalog.pg_publication b ON b.oid ${EQUALS} prpubid
        WHERE prrelid ${EQUALS} relation::pg_catalog.oid AND pubname ${EQUALS} ANY ('{${publications}}')) THEN
      EXECUTE pg_catalog.format('ALTER TABLE ONLY %s SET LOGGED ${unpublishRequest(slot)}', relation);
    END IF;
  END LOOP;
EXCEPTION WHEN insufficient_privilege THEN RETURN;
  WHEN OTHERS THEN RAISE WARNING '${slot} could not update its publication: %', SQLERRM;
END`;
