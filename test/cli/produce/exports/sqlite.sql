-- The table of sqlite.csv (sqlite3 -csv -header) and sqlite-json.txt (sqlite3 -json), from SQLite 3.40.
-- With doubled backslashes, it is also that of MariaDB 10.11: mariadb.tsv (mariadb --batch) and mariadb-outfile.csv
-- (INTO OUTFILE ... FIELDS TERMINATED BY ',' OPTIONALLY ENCLOSED BY '"').
create table orders (id bigint, paid boolean, qty int, price decimal(9,3), ratio double, day date, `at` text, `local` datetime, note text);
insert into orders values (9007199254740993, true, 2000, 2.000, 1e-7, '2024-02-01', '2024-02-01 12:30:00.25Z', '2024-02-01 13:30:00', 'é, "x";
y'),
 (2, false, -7, 1234.5, 0.125, '2024-12-31', '2024-07-01 00:00:00Z', '2024-12-31 00:00:00', 'NULL'),
 (3, null,null,null,null,null,null,null,null), (4,true,0,0,1e20,null,null,null,''), (5,true,0,0,0,null,null,null,'a\b	\N');
