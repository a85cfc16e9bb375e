-- psql -f postgres.sql wrote the files postgres* with PostgreSQL 15.
set timezone='Europe/Berlin';
create table orders (id bigint, paid boolean, qty int, price numeric(9,3), ratio float8, day date, at timestamptz, local timestamp, note text, data bytea);
insert into orders values (9007199254740993, true, 2000, 2.000, 1e-7, '2024-02-01', '2024-02-01 12:30:00.25+00', '2024-02-01 13:30:00', E'é, "x";\ny', '\x00ff'),
 (2, false, -7, 1234.5, 0.125, '2024-12-31', '2024-07-01 00:00:00+00', '2024-12-31 00:00:00', 'NULL', ''),
 (3, null,null,null,null,null,null,null,null,null), (4,true,0,0,1e20,null,null,null,'',null), (5,true,0,0,0,null,null,null,E'a\\b\t\\N',null);
\copy orders to 'postgres.csv' csv header
\copy orders to 'postgres-null.csv' csv header null 'NULL' delimiter ';'
\copy orders to 'postgres.tsv' with (header)
set datestyle=German; set timezone=UTC;
\copy orders to 'postgres-german.csv' csv header
