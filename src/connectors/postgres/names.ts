/**
 * Keeps our SQL from resolving a name that another role controls. A function or operator in any schema of the search
 * path wins over a built-in one if its argument types fit better, and the owner of a database can even put
 * `pg_catalog` last. A statement therefore either runs with `CATALOG_PATH`, or qualifies every function, type and
 * operator. `IN`, `IS DISTINCT FROM`, `NULLIF`, `USING` and `CASE x WHEN` look up `=` too, and cannot be qualified.
 */

/** Unless `pg_temp` is listed, it comes first. */
export const CATALOG_PATH = 'pg_catalog, pg_temp';

/** Precedes statements in the same message. It ends with their transaction, so it is safe behind a pooler. */
export const WITH_CATALOG_PATH = `SET LOCAL search_path = ${CATALOG_PATH};`;

/** All qualified operators have the same precedence, so nested ones need parentheses. */
export const operator = (symbol: string, schema = 'pg_catalog'): string => `OPERATOR(${schema}.${symbol})`;
export const EQUALS = operator('=');

export const stringOf = (text: string): string => `E'${text.replace(/['\\]/g, '$&$&')}'`;

/** The grammar itself maps these names to `pg_catalog`. */
const KEYWORD_TYPE =
  /^(bigint|bit|boolean|character|double|integer|interval|numeric|real|smallint|time|timestamp)\b/;

/** Qualifies a type name that `format_type` has returned under `CATALOG_PATH`. */
export const qualifiedType = (type: string): string =>
  type.includes('.') || KEYWORD_TYPE.test(type) ? type : `pg_catalog.${type}`;

/**
 * The comparisons of an extension type such as citext, which would otherwise compare as text. All are SQL. Both
 * operands must be cast to `type`, because any role could define an operator that fits a domain better.
 */
export interface TypeOperators {
  readonly type: string;
  readonly less: string;
  readonly atMost: string;
  readonly equal: string;
  readonly greater: string;
}

/**
 * Selects the `TypeOperators` of a type or domain as JSON, or null if the built-in ones apply. They come from its
 * default operator class, which `ORDER BY` uses too, and which only a superuser can define.
 */
export const typeOperatorsOf = (oid: string): string => `(WITH RECURSIVE bases(base) AS (SELECT ${oid}
    UNION ALL SELECT (SELECT y.typbasetype FROM pg_type y WHERE y.oid = base) FROM bases WHERE base <> 0)
  SELECT (SELECT jsonb_build_object('type', format_type(opcintype, -1)) || jsonb_object_agg(
        ('{less,atMost,equal,atLeast,greater}'::text[])[amopstrategy], format('OPERATOR(%s.%s)', oprnamespace::regnamespace, oprname))
      FROM pg_amop JOIN pg_operator o ON o.oid = amopopr
      WHERE amopfamily = opcfamily AND amoplefttype = opcintype AND amoprighttype = opcintype)
  FROM bases JOIN pg_opclass ON opcintype = base AND opcdefault AND opcnamespace <> 'pg_catalog'::regnamespace
  WHERE opcmethod = (SELECT m.oid FROM pg_am m WHERE amname = 'btree') LIMIT 1)`;
