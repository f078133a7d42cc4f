#include "traced.h"

#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/landlock.h>
#include <linux/prctl.h>
#include <linux/seccomp.h>

#include "system.h"

/* PRoot exits with the code of the last process that exited, also if the init was killed later. This file then remains, and tells the shim. */
#define RUNNING_MARKER "/dev/shm/.godwit-running"

/* The numbers of the container's first process and of PRoot; 0 under another runtime. */
static long first, tracer;
static int hasMarker;

static long require(long result, const char *action, const char *object) {
    if (result < 0) fail(OWN_FAILURE, "godwit-init: cannot ", action, object, ": ", error_text(result));
    return result;
}

static long tracer_of(const char *process) {
    char path[48], status[512] = "";
    append(append(append(path, "/proc/"), process), "/status");
    long file = call(openat, AT_FDCWD, path, O_RDONLY);
    call(read, file, status, sizeof status - 1), call(close, file);
    for (const char *at = status, *number; *at; at++)
        if ((number = after("\nTracerPid:\t", at))) return (long)read_number(&number, 10);
    return 0;
}

/* Debian 12's headers lack the newer parts of Landlock. */
enum { TRUNCATE = 1 << 14, TRUNCATE_VERSION = 3, SCOPE_SIGNAL = 2, SCOPE_VERSION = 6 };

/* Landlock keeps the shared image and read-only mounts unchanged, and protects the node's files when PRoot dies and paths are no longer rewritten. */
static void confine_writes(long version, char **paths, char **end, int confinesSignals) {
    unsigned long onFiles = LANDLOCK_ACCESS_FS_WRITE_FILE | (version >= TRUNCATE_VERSION ? TRUNCATE : 0);
    /* The bits between these two are the rights to remove, make and move entries. */
    unsigned long onFolders = onFiles | (TRUNCATE - LANDLOCK_ACCESS_FS_REMOVE_DIR);
    unsigned long handled[] = {onFolders, 0, confinesSignals && version >= SCOPE_VERSION ? SCOPE_SIGNAL : 0};
    long rules = require(call(landlock_create_ruleset, handled, sizeof handled), "use ", "Landlock");
    for (; paths < end; paths++) {
        int file = (int)require(call(openat, AT_FDCWD, *paths, O_PATH), "open ", *paths);
        struct landlock_path_beneath_attr folderRule = {onFolders, file}, fileRule = {onFiles, file};
        if (is("/dev", *paths) || call(landlock_add_rule, rules, LANDLOCK_RULE_PATH_BENEATH, &folderRule) < 0)
            require(call(landlock_add_rule, rules, LANDLOCK_RULE_PATH_BENEATH, &fileRule), "allow writing to ", *paths);
        call(close, file);
    }
    require(call(landlock_restrict_self, rules), "use ", "Landlock");
    call(close, rules);
}

#if defined(__x86_64__)
#define OWN_ARCHITECTURE AUDIT_ARCH_X86_64
#else
#define OWN_ARCHITECTURE AUDIT_ARCH_AARCH64
#endif
#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, __builtin_offsetof(struct seccomp_data, field))
#define RETURN_IF(test, value, result) BPF_JUMP(BPF_JMP | test | BPF_K, value, 0, 1), BPF_STMT(BPF_RET | BPF_K, result)
#define UNKNOWN (SECCOMP_RET_ERRNO | ENOSYS)

/* A call that PRoot does not know would act on the node's file of that name. After ENOSYS, C libraries use an older call. */
static void refuse_newer_calls(void) {
    struct sock_filter steps[] = {
        LOAD(arch),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, OWN_ARCHITECTURE, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_KILL_PROCESS),
        LOAD(nr),
        RETURN_IF(BPF_JEQ, __NR_pidfd_open, SECCOMP_RET_ALLOW),
        RETURN_IF(BPF_JEQ, __NR_close_range, SECCOMP_RET_ALLOW),
        RETURN_IF(BPF_JGE, __NR_io_uring_setup, UNKNOWN),
        RETURN_IF(BPF_JEQ, __NR_statx, UNKNOWN),
        RETURN_IF(BPF_JEQ, __NR_execveat, UNKNOWN),
        RETURN_IF(BPF_JEQ, __NR_renameat2, UNKNOWN),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof steps / sizeof *steps, steps};
    require(call(seccomp, SECCOMP_SET_MODE_FILTER, 0, &filter), "use ", "seccomp");
}

#define REFUSED (SECCOMP_RET_ERRNO | EPERM)
/* The access mode O_ACCMODE opens a file for neither reading nor writing. */
#define REFUSE_TRUNCATING_OPEN(number, flags) \
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, number, 0, 7), LOAD(args[flags]), BPF_STMT(BPF_ALU | BPF_AND | BPF_K, O_TRUNC | O_ACCMODE), \
        RETURN_IF(BPF_JEQ, O_TRUNC | O_RDONLY, REFUSED), RETURN_IF(BPF_JEQ, O_TRUNC | O_ACCMODE, REFUSED), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)

/* Before Linux 6.2, Landlock misses the calls that truncate a file without opening it for writing. seccomp sees no paths, so it refuses them everywhere. */
static void refuse_unchecked_truncation(void) {
    struct sock_filter steps[] = {
        LOAD(nr),
        RETURN_IF(BPF_JEQ, __NR_truncate, REFUSED),
        REFUSE_TRUNCATING_OPEN(__NR_openat, 2),
#ifdef __NR_open
        REFUSE_TRUNCATING_OPEN(__NR_open, 1),
#endif
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof steps / sizeof *steps, steps};
    require(call(seccomp, SECCOMP_SET_MODE_FILTER, 0, &filter), "use ", "seccomp");
}

/* Returns in a child. The parent only waits, since the terminal and the agent signal the whole process group. */
static void supervise_command(void) {
    block_signals(~0ul);
    long child = fork_process();
    if (child == 0) return block_signals(0);
    int status = OWN_FAILURE << 8;
    for (long ended = 0; ended != child && ended != -ECHILD;) ended = call(wait4, -1, &status);
    quit(status & 0x7f ? 128 + (status & 0x7f) : status >> 8 & 0xff);
}

char **begin_traced(char **arguments) {
    char **end = arguments;
    while (*end && !is("--", *end)) end++;
    tracer = tracer_of("self");
    if (!tracer || !end[0] || !end[1] || !end[2]) fail(2, "godwit-init: --traced is only for the first process under PRoot");
    first = call(getpid, 0);
    /* PRoot itself would fall back to `/`. */
    require(call(chdir, arguments[0]), "enter the working directory ", arguments[0]);
    call(prctl, PR_SET_CHILD_SUBREAPER, 1);
    call(prctl, PR_SET_NO_NEW_PRIVS, 1);
    /* A program of `job exec` runs under a second PRoot, and may signal the job's processes. */
    int isCommand = is("--exec", end[1]);
    long version = require(call(landlock_create_ruleset, 0, 0, LANDLOCK_CREATE_RULESET_VERSION), "use ", "Landlock");
    confine_writes(version, arguments + 1, end, !isCommand);
    if (version < TRUNCATE_VERSION) refuse_unchecked_truncation();
    refuse_newer_calls();
    if (isCommand) supervise_command();
    else call(close, require(call(openat, AT_FDCWD, RUNNING_MARKER, O_WRONLY | O_CREAT, 0600), "create ", RUNNING_MARKER));
    hasMarker = !isCommand;
    return end;
}

int is_first(void) { return call(getpid, 0) == (first ?: 1); }

static void signal_if_traced(const char *process, int signal) {
    long number = whole_number(process);
    if (number != first && tracer_of(process) == tracer && number != call(getpid, 0)) call(kill, number, signal);
}

void signal_all(int signal) {
    /* Without a PID namespace, kill(-1) would reach all processes of the user. PRoot lets no process stay stopped. */
    if (!first) call(kill, -1, signal);
    else if (signal != SIGCONT) each_process(signal_if_traced, signal);
}

void end_traced(void) {
    if (!first || !is_first()) return;
    for (long ended; (ended = call(wait4, -1, 0, WNOHANG)) >= 0;)
        if (ended == 0) signal_all(SIGKILL), call(wait4, -1);
    if (hasMarker) call(unlinkat, AT_FDCWD, RUNNING_MARKER);
}
