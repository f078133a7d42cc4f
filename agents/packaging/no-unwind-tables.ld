/* A sixth of the programs. Swift throws nothing through them, and its backtraces, like perf's, follow frame pointers. */
SECTIONS { /DISCARD/ : { *(.eh_frame) } } INSERT AFTER .text;
