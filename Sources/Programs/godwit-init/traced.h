/* A container under PRoot, which only rewrites the paths of system calls: it has no namespaces and no read-only mounts. */
#pragma once

/* Takes DIRECTORY WRITABLE... --, enters the directory, and forbids writing to other paths. Returns the position of the `--`. */
char **begin_traced(char **arguments);
/* Whether this is the container's first process, with or without a PID namespace. */
int is_first(void);
/* Signals all processes of the container except the first and the caller. */
void signal_all(int signal);
/* Does what the kernel does when the first process of a PID namespace exits; nothing in any other process. */
void end_traced(void);
