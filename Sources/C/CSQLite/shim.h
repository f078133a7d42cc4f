/* The interface of libsqlite3. */
#include <sqlite3.h>

/* SQLITE_TRANSIENT is a cast, which Swift cannot see. */
static inline sqlite3_destructor_type godwit_sqlite_transient(void) { return SQLITE_TRANSIENT; }
