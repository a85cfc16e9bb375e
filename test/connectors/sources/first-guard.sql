-- The guard of f02b889a, for a source named NAME.
CREATE SCHEMA IF NOT EXISTS odradek_guards;
DROP FUNCTION IF EXISTS odradek_guards.odradek_NAME() CASCADE;
DROP PUBLICATION IF EXISTS "odradek-NAME";
CREATE PUBLICATION "odradek-NAME" WITH (publish = '');
CREATE FUNCTION odradek_guards.odradek_NAME() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp SET lock_timeout = '200ms' SET jit = off AS $guard$
DECLARE words text; t record; part record;
BEGIN
  GET DIAGNOSTICS words = PG_CONTEXT;
  IF tg_tag LIKE '% PUBLICATION' OR words LIKE '%odradek_guards.%odradek_guards.%' THEN RETURN;
  ELSIF tg_event = 'ddl_command_start' THEN
    words := concat(words, ';', current_query());
    IF words !~* 'unlogged' THEN RETURN; END IF;
    words := regexp_replace(replace(lower(regexp_replace(words, '/[*].*?[*]/', ' ', 'g')), '"', ''), '[^[:alnum:]_;.]+', ' ', 'g');
    FOR t IN SELECT prrelid::regclass AS name, pubname
      FROM pg_publication_rel JOIN pg_publication b ON b.oid = prpubid JOIN pg_class c ON c.oid = prrelid
      WHERE pubname IN ('odradek_NAME', 'odradek-NAME') AND words ~ format('table [^;]*(?<= )(%s[.])?%s ([^;]* )?set unlogged',
        regexp_replace(replace(lower(relnamespace::regnamespace::text), '"', ''), '[^[:alnum:]_;.]+', ' ', 'g'), trim(regexp_replace(replace(lower(relname), '"', ''), '[^[:alnum:]_;.]+', ' ', 'g')))
    LOOP
      EXECUTE format('ALTER PUBLICATION %I DROP TABLE ONLY %s', t.pubname, t.name);
      RAISE NOTICE 'odradek_NAME does not capture % until it is logged and published again', t.name;
    END LOOP;
  ELSIF tg_tag LIKE 'DROP %' OR EXISTS (SELECT FROM pg_event_trigger_ddl_commands() WHERE schema_name <> 'pg_temp') THEN
    FOR t IN SELECT prrelid::regclass AS name, pubname,
        CASE pubname WHEN 'odradek_NAME' THEN 'odradek-NAME' ELSE 'odradek_NAME' END AS other
      FROM (SELECT prrelid, pubname FROM pg_publication_rel JOIN pg_publication b ON b.oid = prpubid
        WHERE pubname = 'odradek-NAME'
          OR pubname = 'odradek_NAME' AND tg_tag <> 'DROP TABLE' AND prrelid IN (SELECT unnest(relation || ARRAY(SELECT relid::oid FROM pg_partition_ancestors(relation))) FROM pg_locks
        WHERE pid = pg_backend_pid() AND relation IS NOT NULL AND mode IN ('ShareUpdateExclusiveLock', 'AccessExclusiveLock')) OFFSET 0) r
      WHERE (pubname = 'odradek_NAME') = EXISTS (WITH RECURSIVE tree(id) AS (SELECT r.prrelid::oid UNION SELECT inhrelid
    FROM tree JOIN pg_class ON oid = id AND relkind = 'p' JOIN pg_inherits ON inhparent = id)
  SELECT p.oid::regclass AS name, p.relreplident FROM tree JOIN pg_class p ON p.oid = id WHERE p.relkind = 'r' AND CASE p.relreplident
  WHEN 'f' THEN EXISTS (SELECT FROM pg_attribute WHERE attrelid = p.oid AND attgenerated = 'v')
  ELSE NOT EXISTS (SELECT FROM pg_index WHERE indrelid = p.oid AND indimmediate AND indisvalid
    AND CASE p.relreplident WHEN 'i' THEN indisreplident WHEN 'd' THEN indisprimary END) END)
    LOOP BEGIN
      EXECUTE format('ALTER PUBLICATION %I DROP TABLE ONLY %s', t.pubname, t.name);
      IF EXISTS (SELECT FROM pg_publication b WHERE pubname = t.other
          AND NOT EXISTS (SELECT FROM pg_publication_rel WHERE prpubid = b.oid AND prrelid = t.name)) THEN
        EXECUTE format('ALTER PUBLICATION %I ADD TABLE ONLY %s', t.other, t.name);
      END IF;
      IF t.pubname = 'odradek_NAME' THEN
        RAISE NOTICE 'odradek_NAME does not capture % until it has a usable replica identity', t.name;
      END IF;
    EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
      CONTINUE WHEN t.pubname <> 'odradek_NAME';
      FOR part IN WITH RECURSIVE tree(id) AS (SELECT t.name::oid UNION SELECT inhrelid
    FROM tree JOIN pg_class ON oid = id AND relkind = 'p' JOIN pg_inherits ON inhparent = id)
  SELECT p.oid::regclass AS name, p.relreplident FROM tree JOIN pg_class p ON p.oid = id WHERE p.relkind = 'r' AND CASE p.relreplident
  WHEN 'f' THEN EXISTS (SELECT FROM pg_attribute WHERE attrelid = p.oid AND attgenerated = 'v')
  ELSE NOT EXISTS (SELECT FROM pg_index WHERE indrelid = p.oid AND indimmediate AND indisvalid
    AND CASE p.relreplident WHEN 'i' THEN indisreplident WHEN 'd' THEN indisprimary END) END LOOP
        EXECUTE format('ALTER TABLE %s REPLICA IDENTITY %s', part.name, CASE part.relreplident WHEN 'f' THEN 'DEFAULT' ELSE 'FULL' END);
        RAISE WARNING 'odradek_NAME changed the replica identity of %, because its publication is locked', part.name;
      END LOOP;
    END; END LOOP;
  END IF;
EXCEPTION WHEN OTHERS THEN
  RAISE WARNING 'odradek_NAME could not update its publication: %', SQLERRM;
END
$guard$;
CREATE EVENT TRIGGER "odradek-NAME" ON ddl_command_start WHEN TAG IN ('ALTER TABLE') EXECUTE FUNCTION odradek_guards.odradek_NAME();
CREATE EVENT TRIGGER odradek_NAME ON ddl_command_end EXECUTE FUNCTION odradek_guards.odradek_NAME();
ALTER EVENT TRIGGER "odradek-NAME" ENABLE ALWAYS;
ALTER EVENT TRIGGER odradek_NAME ENABLE ALWAYS;
