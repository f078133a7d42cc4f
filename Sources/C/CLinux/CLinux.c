#define _GNU_SOURCE

#include "CLinux.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <linux/if_packet.h>
#include <linux/if_tun.h>
#include <linux/openat2.h>
#include <linux/perf_event.h>
#include <malloc.h>
#include <net/if.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/fsuid.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/timex.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#ifdef __x86_64__
#include <cpuid.h>
#endif

// Numbers that C libraries older than the kernel lack; the same on every architecture since Linux 5.1.
#ifndef SYS_pidfd_send_signal
#define SYS_pidfd_send_signal 424
#endif
#ifndef SYS_pidfd_open
#define SYS_pidfd_open 434
#endif
#ifndef SYS_pidfd_getfd
#define SYS_pidfd_getfd 438
#endif
#ifndef P_PIDFD
#define P_PIDFD 3
#endif

const char *godwit_error_text(int code, char *buffer, size_t size) {
    // The GNU form returns a pointer that need not be the buffer.
    return strerror_r(code, buffer, size);
}

const char *godwit_error_name(int code) { return strerrorname_np(code); }

int godwit_pidfd_open(pid_t pid) { return (int)syscall(SYS_pidfd_open, pid, 0u); }

int godwit_pidfd_getfd(int process, int descriptor) { return (int)syscall(SYS_pidfd_getfd, process, descriptor, 0u); }

int godwit_pidfd_send_signal(int descriptor, int signal) {
    return (int)syscall(SYS_pidfd_send_signal, descriptor, signal, (void *)0, 0u);
}

int godwit_wait_pidfd(int descriptor, struct godwit_wait_result *result) {
    siginfo_t info;
    memset(&info, 0, sizeof info);
    int failed = waitid((idtype_t)P_PIDFD, (id_t)descriptor, &info, WEXITED | WNOHANG);
    result->pid = info.si_pid;
    result->code = info.si_code;
    result->status = info.si_status;
    return failed;
}

int godwit_wait_child(pid_t pid, struct godwit_wait_result *result) {
    siginfo_t info;
    memset(&info, 0, sizeof info);
    int failed = waitid(P_PID, (id_t)pid, &info, WEXITED);
    result->pid = info.si_pid;
    result->code = info.si_code;
    result->status = info.si_status;
    return failed;
}

void godwit_shape_heaps(int count, int step_bytes) {
    mallopt(M_ARENA_MAX, count);
    mallopt(M_TOP_PAD, step_bytes);
    // With that glibc no longer raises these by itself, and would map every large buffer anew; they are its highest.
    mallopt(M_MMAP_THRESHOLD, 32 << 20);
    mallopt(M_TRIM_THRESHOLD, 64 << 20);
}

void godwit_avoid_this_processor(pthread_attr_t *attributes) {
    cpu_set_t set;
    int here = sched_getcpu();
    if (here < 0 || sched_getaffinity(0, sizeof set, &set) != 0) return;
    CPU_CLR(here, &set);
    if (CPU_COUNT(&set) > 0) pthread_attr_setaffinity_np(attributes, sizeof set, &set);
}

void godwit_allow_all_processors(void) {
    cpu_set_t set;
    if (sched_getaffinity(getpid(), sizeof set, &set) == 0) sched_setaffinity(0, sizeof set, &set);
}

int godwit_set_subreaper(int on) { return prctl(PR_SET_CHILD_SUBREAPER, (unsigned long)on, 0, 0, 0); }

int godwit_sealed_file(const char *name, const void *bytes, size_t count) {
    // Kernels before 6.3 refuse MFD_EXEC and F_SEAL_EXEC, which keeps the mode from being changed.
    enum { EXECUTABLE = 0x10, SEAL_MODE = 0x20 };
    int file = memfd_create(name, MFD_CLOEXEC | MFD_ALLOW_SEALING | EXECUTABLE);
    if (file < 0 && errno == EINVAL) file = memfd_create(name, MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (file < 0) return -1;
    int seals = F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE;
    errno = ENOMEM;
    if (write(file, bytes, count) == (ssize_t)count &&
        (fcntl(file, F_ADD_SEALS, seals | SEAL_MODE) == 0 || fcntl(file, F_ADD_SEALS, seals) == 0))
        return file;
    int code = errno;
    close(file);
    errno = code;
    return -1;
}

int godwit_boot_timer(void) { return timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK); }

int godwit_set_boot_timer(int timer, int64_t nanoseconds) {
    struct itimerspec when = {.it_value = {nanoseconds / 1000000000, nanoseconds % 1000000000}};
    return timerfd_settime(timer, TFD_TIMER_ABSTIME, &when, NULL);
}

int godwit_cpuid(uint32_t leaf, uint32_t subleaf, uint32_t registers[4]) {
#ifdef __x86_64__
    return __get_cpuid_count(leaf, subleaf, &registers[0], &registers[1], &registers[2], &registers[3]);
#else
    (void)leaf, (void)subleaf, (void)registers;
    return 0;
#endif
}

int godwit_set_thread_name(const char *name) { return prctl(PR_SET_NAME, name, 0, 0, 0); }

char **godwit_environment(void) { return environ; }

short godwit_spawn_setsid(void) { return POSIX_SPAWN_SETSID; }

int godwit_spawn_close_from(posix_spawn_file_actions_t *actions, int first) {
    return posix_spawn_file_actions_addclosefrom_np(actions, first);
}

int godwit_spawn_change_folder(
    posix_spawn_file_actions_t *actions, const char *path
) {
    return posix_spawn_file_actions_addchdir_np(actions, path);
}

int godwit_usable_cpu_count(void) {
    cpu_set_t set;
    CPU_ZERO(&set);
    return sched_getaffinity(0, sizeof set, &set) == 0 ? CPU_COUNT(&set) : -1;
}

int godwit_duplicate(int descriptor, int minimum) { return fcntl(descriptor, F_DUPFD_CLOEXEC, minimum); }

int godwit_set_blocking(int descriptor, int blocking) {
    int flags = fcntl(descriptor, F_GETFL);
    if (flags < 0) return -1;
    return fcntl(descriptor, F_SETFL, blocking ? flags & ~O_NONBLOCK : flags | O_NONBLOCK);
}

int godwit_exchange(const char *one, const char *other) {
    // By number: C libraries before glibc 2.28 lack the function.
    return (int)syscall(SYS_renameat2, AT_FDCWD, one, AT_FDCWD, other, 1u << 1);
}

int godwit_pipe(int *reading, int *writing) {
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) return -1;
    *reading = ends[0];
    *writing = ends[1];
    return 0;
}

int godwit_set_pipe_size(int descriptor, int size) { return fcntl(descriptor, F_SETPIPE_SZ, size); }

int godwit_open(const char *path, int flags, mode_t mode) { return open(path, flags, mode); }

int godwit_sync_file_system(int descriptor) { return syncfs(descriptor); }

int godwit_epoll_create(void) { return epoll_create1(EPOLL_CLOEXEC); }

int godwit_epoll_add(int epoll, int descriptor, uint64_t token, int once) {
    struct epoll_event event;
    memset(&event, 0, sizeof event);
    event.events = EPOLLIN | (once ? EPOLLONESHOT : 0u);
    event.data.u64 = token;
    return epoll_ctl(epoll, EPOLL_CTL_ADD, descriptor, &event);
}

int godwit_epoll_remove(int epoll, int descriptor) {
    return epoll_ctl(epoll, EPOLL_CTL_DEL, descriptor, NULL);
}

int godwit_epoll_wait(int epoll, uint64_t *tokens, int count) {
    struct epoll_event events[64];
    int ready = epoll_wait(epoll, events, count < 64 ? count : 64, -1);
    for (int index = 0; index < ready; index++) tokens[index] = events[index].data.u64;
    return ready;
}

int godwit_eventfd(void) { return eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK); }

int godwit_statfs(const char *path, struct godwit_file_system *result) {
    struct statfs status;
    if (statfs(path, &status) != 0) return -1;
    result->type = (int64_t)status.f_type;
    result->block_size = (uint64_t)status.f_frsize;
    result->blocks = (uint64_t)status.f_blocks;
    result->blocks_available = (uint64_t)status.f_bavail;
    result->files = (uint64_t)status.f_files;
    result->files_free = (uint64_t)status.f_ffree;
    return 0;
}

int64_t godwit_list_attributes(const char *path, char *buffer, size_t size) {
    return llistxattr(path, buffer, size);
}

int64_t godwit_get_attribute(
    const char *path, const char *name, void *buffer, size_t size
) {
    return lgetxattr(path, name, buffer, size);
}

int godwit_set_attribute(
    const char *path, const char *name, const void *value, size_t size
) {
    return lsetxattr(path, name, value, size, 0);
}

int godwit_remove_attribute(const char *path, const char *name) {
    return lremovexattr(path, name);
}

int godwit_mount(
    const char *source, const char *target, const char *type, unsigned long flags,
    const char *options
) {
    return mount(source, target, type, flags, options);
}

int godwit_unmount(const char *target, int flags) { return umount2(target, flags); }

int godwit_trace_exit(pid_t pid) {
    return ptrace(PTRACE_SEIZE, pid, NULL, (void *)(unsigned long)PTRACE_O_TRACEEXIT) < 0 ? -1 : 0;
}

int godwit_is_exit_stop(int status) {
    return WIFSTOPPED(status) && status >> 8 == (SIGTRAP | (PTRACE_EVENT_EXIT << 8));
}

int godwit_traced_status(pid_t pid) {
    unsigned long status = 0;
    return ptrace(PTRACE_GETEVENTMSG, pid, NULL, &status) < 0 ? -1 : (int)status;
}

int godwit_trace_continue(pid_t pid, int signal) {
    return ptrace(PTRACE_CONT, pid, NULL, (void *)(unsigned long)signal) < 0 ? -1 : 0;
}

int godwit_child_events(void) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGCHLD);
    if (sigprocmask(SIG_BLOCK, &set, NULL) < 0) return -1;
    return signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

void godwit_clear_child_events(int descriptor) {
    struct signalfd_siginfo info;
    while (read(descriptor, &info, sizeof info) == sizeof info) {
    }
}

int godwit_socket_pair(int *first, int *second) {
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0) return -1;
    *first = ends[0];
    *second = ends[1];
    return 0;
}

int godwit_userfaultfd(void) { return (int)syscall(SYS_userfaultfd, O_CLOEXEC | O_NONBLOCK); }

int godwit_clock_is_synchronized(void) {
    struct timex state;
    memset(&state, 0, sizeof state);
    int result = adjtimex(&state);
    return result < 0 ? -1 : (state.status & STA_UNSYNC) == 0;
}

const unsigned long GODWIT_MS_RDONLY = MS_RDONLY;
const unsigned long GODWIT_MS_NOSUID = MS_NOSUID;
const unsigned long GODWIT_MS_NODEV = MS_NODEV;
const unsigned long GODWIT_MS_NOEXEC = MS_NOEXEC;
const unsigned long GODWIT_MS_REMOUNT = MS_REMOUNT;
const unsigned long GODWIT_MS_BIND = MS_BIND;
const unsigned long GODWIT_MS_REC = MS_REC;
const unsigned long GODWIT_MS_PRIVATE = MS_PRIVATE;
const unsigned long GODWIT_MS_SLAVE = MS_SLAVE;
const unsigned long GODWIT_MS_NOATIME = MS_NOATIME;
const int GODWIT_MNT_DETACH = MNT_DETACH;
const int GODWIT_UMOUNT_NOFOLLOW = UMOUNT_NOFOLLOW;

static int end_at_once(void *unused) { return unused != NULL; }

static int open_of_process(pid_t pid, const char *name, int flags) {
    char path[64];
    snprintf(path, sizeof path, "/proc/%d/%s", (int)pid, name);
    return open(path, flags | O_CLOEXEC);
}

static int write_map(pid_t pid, const char *name, const char *map) {
    int file = open_of_process(pid, name, O_WRONLY);
    if (file < 0) return -1;
    ssize_t written = write(file, map, strlen(map));
    int code = errno;
    close(file);
    errno = code;
    return written < 0 ? -1 : 0;
}

int godwit_mapped_namespace(const char *users, const char *groups) {
    // A process with threads cannot make one for itself. The child keeps its namespace until it is reaped.
    _Alignas(16) char stack[16384];
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pid_t child = clone(end_at_once, stack + sizeof stack, CLONE_NEWUSER | CLONE_VM | CLONE_VFORK | CLONE_FILES, NULL);
    int namespace = -1;
    if (child > 0 && write_map(child, "uid_map", users) == 0 && write_map(child, "gid_map", groups) == 0) {
        namespace = open_of_process(child, "ns/user", O_RDONLY);
    }
    int code = errno;
    if (child > 0) waitpid(child, NULL, __WALL);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    errno = code;
    return namespace;
}

struct namespace_writes {
    int namespace;
    const char *pairs;
};

static int write_pairs(void *argument) {
    const struct namespace_writes *writes = argument;
    if (setns(writes->namespace, CLONE_NEWUSER) != 0) return errno;
    for (const char *path = writes->pairs; *path;) {
        const char *value = path + strlen(path) + 1;
        // Not the C library's wrappers, which are cancellation points of the thread that this child borrows.
        int file = (int)syscall(SYS_openat, AT_FDCWD, path, O_WRONLY);
        if (file < 0 || syscall(SYS_write, file, value, strlen(value)) < 0) return errno;
        path = value + strlen(value) + 1;
    }
    return 0;
}

int godwit_write_in_user_namespace(int namespace, const char *pairs) {
    // A process with threads cannot enter a user namespace.
    _Alignas(16) char stack[32768];
    struct namespace_writes writes = {namespace, pairs};
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pid_t child = clone(write_pairs, stack + sizeof stack, CLONE_VM | CLONE_VFORK, &writes);
    int code = errno, status = 0;
    if (child > 0) code = waitpid(child, &status, __WALL) < 0 || !WIFEXITED(status) ? ECHILD : WEXITSTATUS(status);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    errno = code;
    return code == 0 ? 0 : -1;
}

int godwit_join_new_keyring(void) {
    enum { JOIN_SESSION_KEYRING = 1 };
    return (int)syscall(SYS_keyctl, JOIN_SESSION_KEYRING, NULL);
}

pid_t godwit_hold_namespaces(void) {
    int ends[2], code = 0;
    if (pipe2(ends, O_CLOEXEC) != 0) return -1;
    pid_t child = fork();
    if (child == 0) {
        code = unshare(CLONE_NEWUSER | CLONE_NEWNS) == 0 ? 0 : errno;
        prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0);
        if (write(ends[1], &code, sizeof code) == sizeof code && code == 0) pause();
        _exit(0);
    }
    if (child < 0) code = errno;
    close(ends[1]);
    if (child > 0 && read(ends[0], &code, sizeof code) != sizeof code) code = ECHILD;
    close(ends[0]);
    if (code == 0) return child;
    if (child > 0) kill(child, SIGKILL), waitpid(child, NULL, 0);
    errno = code;
    return -1;
}

int godwit_enter_namespaces(pid_t pid) {
    // Entering a mount namespace changes the working directory.
    char directory[4096];
    int hasDirectory = getcwd(directory, sizeof directory) != NULL;
    int process = godwit_pidfd_open(pid);
    if (process < 0) return -1;
    int result = setns(process, CLONE_NEWUSER | CLONE_NEWNS), code = errno;
    close(process);
    if (result == 0 && hasDirectory && chdir(directory) != 0) return chdir("/");
    errno = code;
    return result;
}

int godwit_try_overlay(pid_t pid, const char *folder) {
    pid_t child = fork();
    if (child == 0) {
        const char *options = "lowerdir=lower,upperdir=upper,workdir=work,userxattr";
        int works = godwit_enter_namespaces(pid) == 0 && unshare(CLONE_NEWNS) == 0 && chdir(folder) == 0 &&
                    setxattr("upper", "user.godwit", "", 0, 0) == 0 &&
                    mount("overlay", "lower", "overlay", 0, options) == 0;
        _exit(works ? 0 : errno);
    }
    int status = 0;
    if (child < 0 || waitpid(child, &status, 0) < 0) return -1;
    errno = WIFEXITED(status) ? WEXITSTATUS(status) : ECHILD;
    return status == 0 ? 0 : -1;
}

int64_t godwit_control_read(int file, enum godwit_control_slot slot) {
    int64_t value;
    return pread(file, &value, sizeof value, slot * sizeof value) == sizeof value ? value : 0;
}

int godwit_control_write(int file, enum godwit_control_slot slot, int64_t value) {
    return pwrite(file, &value, sizeof value, slot * sizeof value) == sizeof value ? 0 : -1;
}

int godwit_task_clock(void) {
    struct perf_event_attr attributes = {
        .type = PERF_TYPE_SOFTWARE, .size = sizeof attributes, .config = PERF_COUNT_SW_TASK_CLOCK,
        // An ordinary user must exclude the kernel; this clock counts system time all the same.
        .inherit = 1, .exclude_kernel = 1, .exclude_hv = 1,
    };
    return (int)syscall(SYS_perf_event_open, &attributes, 0, -1, -1, PERF_FLAG_FD_CLOEXEC);
}

int godwit_set_processors(pid_t thread, int first, int count) {
    cpu_set_t own, set;
    if (sched_getaffinity(getpid(), sizeof own, &own) != 0) return -1;
    CPU_ZERO(&set);
    for (int processor = 0, position = 0; processor < CPU_SETSIZE; processor++) {
        if (!CPU_ISSET(processor, &own)) continue;
        if (position >= first && position - first < count) CPU_SET(processor, &set);
        position++;
    }
    return sched_setaffinity(thread, sizeof set, &set);
}

int godwit_bind_mapped(const char *source, const char *target, int user_namespace) {
    // The C library has these calls only since 2.36. Their numbers are the same on all architectures.
    enum { call_open_tree = 428, call_move_mount = 429, call_mount_setattr = 442, tree_clone = 1, from_empty_path = 4 };
    struct { uint64_t set, clear, propagation, user_namespace; } attributes = {
        .set = 0x100000, .propagation = MS_PRIVATE, .user_namespace = (uint64_t)user_namespace  // MOUNT_ATTR_IDMAP
    };
    int tree = (int)syscall(call_open_tree, AT_FDCWD, source, tree_clone | O_CLOEXEC);
    if (tree < 0) return -1;
    long result = syscall(call_mount_setattr, tree, "", AT_EMPTY_PATH, &attributes, sizeof attributes);
    if (result == 0) result = syscall(call_move_mount, tree, "", AT_FDCWD, target, from_empty_path);
    int code = errno;
    close(tree);
    errno = code;
    return (int)result;
}

int godwit_make_tree_read_only(const char *target) {
    enum { call_mount_setattr = 442, at_recursive = 0x8000, attribute_read_only = 1 };
    struct { uint64_t set, clear, propagation, user_namespace; } attributes = {.set = attribute_read_only};
    int flags = at_recursive | AT_NO_AUTOMOUNT;
    return (int)syscall(call_mount_setattr, AT_FDCWD, target, flags, &attributes, sizeof attributes);
}

int godwit_enter_network(int descriptor) { return setns(descriptor, CLONE_NEWNET); }

int godwit_tap(const char *name) {
    struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
    if (strlen(name) >= sizeof request.ifr_name) {
        errno = ENAMETOOLONG;
        return -1;
    }
    strcpy(request.ifr_name, name);
    int device = open("/dev/net/tun", O_RDWR | O_CLOEXEC | O_NONBLOCK);
    if (device < 0) return -1;
    if (ioctl(device, TUNSETIFF, &request) < 0) {
        int code = errno;
        close(device);
        errno = code;
        return -1;
    }
    return device;
}

int godwit_frame_socket(const char *interface) {
    unsigned int index = if_nametoindex(interface);
    if (index == 0) return -1;
    int packets = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, 0);
    if (packets < 0) return -1;
    struct sockaddr_ll address = {.sll_family = AF_PACKET, .sll_ifindex = (int)index};
    if (bind(packets, (struct sockaddr *)&address, sizeof address) < 0) {
        int code = errno;
        close(packets);
        errno = code;
        return -1;
    }
    return packets;
}

int godwit_set_file_rights(uid_t user, gid_t group, const gid_t *groups, size_t count) {
    // The C library's setgroups would change all threads.
    if (syscall(SYS_setgroups, count, groups) != 0) return -1;
    setfsgid(group);
    setfsuid(user);
    // Neither tells of a failure; a number that nobody has only asks.
    if ((gid_t)setfsgid((gid_t)-1) == group && (uid_t)setfsuid((uid_t)-1) == user) return 0;
    errno = EPERM;
    return -1;
}

int godwit_clear_thread_capabilities(void) {
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {{0}};
    return (int)syscall(SYS_capset, &header, none);
}

int godwit_find_in_root(int root, const char *path) {
    struct open_how how = {.flags = O_PATH | O_CLOEXEC, .resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS};
    return (int)syscall(SYS_openat2, root, path, &how, sizeof how);
}

int godwit_close_gate(int descriptor) {
    // Instead of SIGIO, which would end the process; this one is ignored.
    if (fcntl(descriptor, F_SETSIG, SIGURG) != 0) return -1;
    return fcntl(descriptor, F_SETLEASE, F_WRLCK);
}

int godwit_birth_time(int folder, const char *name, struct timespec *time) {
    struct statx status;
    if (statx(folder, name, AT_SYMLINK_NOFOLLOW, STATX_BTIME, &status) != 0) return -1;
    *time = (struct timespec){.tv_sec = status.stx_btime.tv_sec, .tv_nsec = status.stx_btime.tv_nsec};
    return status.stx_mask & STATX_BTIME ? 0 : -1;
}

int godwit_has_writer(int descriptor) {
    if (fcntl(descriptor, F_SETSIG, SIGURG) != 0) return -1;
    if (fcntl(descriptor, F_SETLEASE, F_RDLCK) != 0) return errno == EAGAIN ? 1 : -1;
    return fcntl(descriptor, F_SETLEASE, F_UNLCK);
}

int godwit_is_gate_wanted(int descriptor) { return fcntl(descriptor, F_GETLEASE) != F_WRLCK; }

void godwit_open_gate(int descriptor) { fcntl(descriptor, F_SETLEASE, F_UNLCK); }
