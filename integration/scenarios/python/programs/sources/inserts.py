"""inserts.py DATABASE JOURNAL_MODE: commits one row at a time, and prints the database."""

import sqlite3
import sys

database = sqlite3.connect(sys.argv[1], isolation_level=None)
database.executescript(
    f"pragma journal_mode={sys.argv[2]}; pragma wal_autocheckpoint=30; create table sums(i, sum, pad)"
)
for row in range(100):
    database.execute(
        "insert into sums with recursive n(x) as (select 1 union all select x + 1 from n where x < 15000) "
        "select :row, sum(x * :row % 7), zeroblob(500) from n",
        {"row": row},
    )
print(*database.iterdump(), sep="\n")
database.close()
