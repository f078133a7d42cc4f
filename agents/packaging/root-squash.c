/* Preloaded into the package's CRIU, so that it reaches a job's files on NFS with root_squash.

   CRIU opens them as root, which such a server refuses. A refused call is therefore repeated with the file rights of the
   job's user. The agent passes these as GODWIT_JOB_USER="UID GID GROUP...". */

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { USER, GROUP, FURTHER_GROUPS };

static gid_t ids[FURTHER_GROUPS + NGROUPS_MAX];
static int id_count;

__attribute__((constructor)) static void read_ids(void) {
    char *text = getenv("GODWIT_JOB_USER");
    while (text && *text && id_count < FURTHER_GROUPS + NGROUPS_MAX) ids[id_count++] = strtoul(text, &text, 10);
}

static long call(long number, long a, long b, long c, long d) {
    long result = syscall(number, a, b, c, d);
    if (result >= 0 || errno != EACCES || id_count < FURTHER_GROUPS) return result;

    int own_count = getgroups(0, NULL);
    gid_t own_groups[own_count + 1];
    /* The C library's setgroups would change all threads. */
    if (getgroups(own_count, own_groups) < 0 || syscall(SYS_setgroups, id_count - FURTHER_GROUPS, ids + FURTHER_GROUPS) < 0) {
        errno = EACCES;
        return -1;
    }
    /* A change of the file rights clears this setting. */
    int death_signal = 0;
    prctl(PR_GET_PDEATHSIG, &death_signal);
    gid_t own_group = setfsgid(ids[GROUP]);
    uid_t own_user = setfsuid(ids[USER]);

    result = syscall(number, a, b, c, d);
    int error = errno;

    setfsuid(own_user);
    setfsgid(own_group);
    if (syscall(SYS_setgroups, own_count, own_groups) < 0) abort();
    prctl(PR_SET_PDEATHSIG, death_signal);
    errno = error;
    return result;
}

static int open_in(int folder, const char *path, int flags, va_list rest) {
    mode_t mode = flags & O_CREAT || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(rest, mode_t) : 0;
    return call(SYS_openat, folder, (long)path, flags, mode);
}

int openat64(int folder, const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    int result = open_in(folder, path, flags, rest);
    va_end(rest);
    return result;
}

int open64(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    int result = open_in(AT_FDCWD, path, flags, rest);
    va_end(rest);
    return result;
}

int fstatat64(int folder, const char *path, struct stat64 *status, int flags) {
    return call(SYS_newfstatat, folder, (long)path, (long)status, flags);
}

int stat64(const char *path, struct stat64 *status) { return fstatat64(AT_FDCWD, path, status, 0); }

int fchdir(int folder) { return call(SYS_fchdir, folder, 0, 0, 0); }
