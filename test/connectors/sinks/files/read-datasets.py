"""Reads each directory below the first argument as a Hive-partitioned Parquet dataset, with pyarrow and with DuckDB.

Prints the column types and the rows as JSON. Scalars that JSON would change are strings with a prefix, such as `int:5`.
"""
import base64, glob, json, os, sys, uuid

sys.path += glob.glob(os.path.join(sys.argv[2], 'lib/python*/site-packages'))
import duckdb, pyarrow as pa, pyarrow.dataset as ds

NANOS = {'s': 10**9, 'ms': 10**6, 'us': 10**3, 'ns': 1}


def plain(scalar):
    kind, types = scalar.type, pa.types
    if not scalar.is_valid: return None
    if types.is_map(kind): return {entry[0].as_py(): plain(entry[1]) for entry in scalar.values}
    if types.is_list(kind): return [plain(item) for item in scalar.values]
    if types.is_struct(kind): return {field.name: plain(scalar[at]) for at, field in enumerate(kind)}
    if types.is_date32(kind): return f'date:{scalar.value * 86400 * 10**9}'
    if types.is_time(kind): return f'time:{scalar.value * NANOS[kind.unit]}'
    if types.is_timestamp(kind): return f'{"" if kind.tz else "local-"}timestamp:{scalar.value * NANOS[kind.unit]}'
    value = scalar.as_py()
    if types.is_integer(kind): return f'int:{value}'
    if types.is_floating(kind): return f'float{kind.bit_width}:{json.dumps(value)}'
    if types.is_decimal(kind): return f'decimal:{value:f}'
    if kind == pa.binary(16): return str(uuid.UUID(bytes=value))
    if isinstance(value, bytes): return 'bytes:' + base64.b64encode(value).decode()
    return value if isinstance(value, bool) else str(value)


def described(read):
    try:
        table = read()
    except Exception as error:
        return {'error': str(error), 'types': {}, 'rows': []}
    columns = dict(zip(table.column_names, table.columns))
    rows = [{name: plain(column[at]) for name, column in columns.items()} for at in range(table.num_rows)]
    return {'types': {field.name: str(field.type) for field in table.schema}, 'rows': rows}


database = duckdb.connect(config={'autoinstall_known_extensions': False, 'threads': 1})
result = {}
for name in os.listdir(sys.argv[1]):
    path = os.path.join(sys.argv[1], name)
    result[name] = {
        'pyarrow': described(lambda: ds.dataset(path, partitioning='hive').to_table(use_threads=False)),
        'duckdb': described(lambda: database.sql(f"from '{path}/**/*.parquet'").to_arrow_table()),
    }
json.dump(result, sys.stdout)
