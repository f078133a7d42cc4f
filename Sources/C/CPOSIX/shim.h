/* The C library for godwit-shim: Embedded Swift has no module Glibc. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

/* What it offers as a macro or with variable arguments only. */
static inline int godwit_errno(void) { return errno; }
static inline void godwit_ignore_signal(int number) { signal(number, SIG_IGN); }
static inline void godwit_close_on_exec(int descriptor) { fcntl(descriptor, F_SETFD, FD_CLOEXEC); }
static inline int godwit_signalfd(const sigset_t *signals) { return signalfd(-1, signals, SFD_CLOEXEC | SFD_NONBLOCK); }
static inline int godwit_packet_pair(int *first, int *second) {
    int ends[2] = {-1, -1}, result = socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends);
    *first = ends[0], *second = ends[1];
    return result;
}
static inline int godwit_entry_number(const struct dirent *entry) { return atoi(entry->d_name); }
