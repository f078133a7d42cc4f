// What Swift cannot call by itself: variadic functions, macros, functions that the Glibc module does not map.
// Declarations only; decisions belong to LinuxSystem.
//
// The definitions are not inline here: they need _GNU_SOURCE, and a header that sets it gives the C library's types another
// shape than the Glibc module has them in, which Swift refuses to mix.

#ifndef GODWIT_CLINUX_H
#define GODWIT_CLINUX_H

#include <pthread.h>
#include <spawn.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

// ---- errors

/// The C library's text for an error number, in a buffer of the caller; always terminated.
const char *_Nonnull godwit_error_text(int code, char *_Nonnull buffer, size_t size);

/// The symbol of an error number (`ENOENT`), or NULL for a number that has none.
const char *_Nullable godwit_error_name(int code);

// ---- processes

/// pidfd_open(2); Linux 5.3.
int godwit_pidfd_open(pid_t pid);

/// pidfd_getfd(2); Linux 5.6.
int godwit_pidfd_getfd(int process, int descriptor);

/// pidfd_send_signal(2); Linux 5.1.
int godwit_pidfd_send_signal(int descriptor, int signal);

/// How a child ended: `code` is one of CLD_EXITED, CLD_KILLED, CLD_DUMPED; `pid` is 0 when none has ended yet.
struct godwit_wait_result {
    pid_t pid;
    int code;
    int status;
};

/// waitid(2) for one child through its pidfd, without waiting; reaps it when it has ended.
int godwit_wait_pidfd(int descriptor, struct godwit_wait_result *_Nonnull result);

/// waitid(2) for one child by number: waits until it ends, and reaps it.
int godwit_wait_child(pid_t pid, struct godwit_wait_result *_Nonnull result);

/// mallopt(M_ARENA_MAX) and mallopt(M_TOP_PAD).
void godwit_shape_heaps(int count, int step_bytes);

/// Keeps a new thread off the caller's processor, if the caller may use another.
void godwit_avoid_this_processor(pthread_attr_t *_Nonnull attributes);

/// Lets the calling thread run wherever the process's first thread may.
void godwit_allow_all_processors(void);

/// prctl(PR_SET_CHILD_SUBREAPER).
int godwit_set_subreaper(int on);

/// An executable memfd_create(2) file with these bytes, which nobody can change any more.
int godwit_sealed_file(const char *_Nonnull name, const void *_Nullable bytes, size_t count);

/// timerfd_create(2) on CLOCK_BOOTTIME, which goes on while the machine is suspended; readable when the moment has come.
int godwit_boot_timer(void);

/// Sets the one moment of such a timer, in nanoseconds of CLOCK_BOOTTIME; a past one comes at once, and 0 means none.
int godwit_set_boot_timer(int timer, int64_t nanoseconds);

/// prctl(PR_SET_NAME) for the calling thread; the kernel keeps 15 bytes.
int godwit_set_thread_name(const char *_Nonnull name);

/// The environment of this process.
char *_Nullable *_Nullable godwit_environment(void);

/// Has the spawned program start in a session of its own.
short godwit_spawn_setsid(void);

/// Closes every descriptor from `first` on in the spawned program.
int godwit_spawn_close_from(posix_spawn_file_actions_t *_Nonnull actions, int first);

/// Changes the spawned program's working directory before it starts.
int godwit_spawn_change_folder(
    posix_spawn_file_actions_t *_Nonnull actions, const char *_Nonnull path
);

/// How many CPUs the scheduler lets this process use; -1 with errno on failure.
int godwit_usable_cpu_count(void);

/// Confines a thread to `count` of the CPUs that this process may use, from the one at position `first` on.
int godwit_set_processors(pid_t thread, int first, int count);
/// A counter of the CPU time of the calling thread and all that it starts from now on; reads as 8 bytes of nanoseconds.
int godwit_task_clock(void);
/// Sets with whose rights the calling thread alone uses files (setfsuid(2), setgroups(2)); -1 with errno on failure.
int godwit_set_file_rights(uid_t user, gid_t group, const gid_t *_Nullable groups, size_t count);
/// Takes all capabilities from the calling thread alone, for good; -1 with errno on failure.
int godwit_clear_thread_capabilities(void);
/// An O_PATH descriptor for a path that is resolved as if the folder `root` were `/`; -1 with errno on failure.
int godwit_find_in_root(int root, const char *_Nonnull path);

// ---- descriptors

/// fcntl(F_DUPFD_CLOEXEC): a copy that is at least `minimum`.
int godwit_duplicate(int descriptor, int minimum);

/// fcntl(F_SETFL) with O_NONBLOCK set or cleared.
int godwit_set_blocking(int descriptor, int blocking);

/// renameat2(2) with RENAME_EXCHANGE: two files of one file system swap their names at once.
int godwit_exchange(const char *_Nonnull one, const char *_Nonnull other);

/// pipe2(2) with O_CLOEXEC.
int godwit_pipe(int *_Nonnull reading, int *_Nonnull writing);

/// fcntl(F_SETPIPE_SZ).
int godwit_set_pipe_size(int descriptor, int size);

/// open(2), which is variadic.
int godwit_open(const char *_Nonnull path, int flags, mode_t mode);

/// syncfs(2): writes out the whole file system of the descriptor.
int godwit_sync_file_system(int descriptor);

// ---- waiting

int godwit_epoll_create(void);

/// Adds a descriptor for one notice of readability; `token` comes back with the notice.
int godwit_epoll_add(int epoll, int descriptor, uint64_t token, int once);

int godwit_epoll_remove(int epoll, int descriptor);

/// Waits without limit for up to 64 notices and stores their tokens.
int godwit_epoll_wait(int epoll, uint64_t *_Nonnull tokens, int count);

int godwit_eventfd(void);

// ---- connections of children (seccomp_unotify(2))

/// Makes connect(2) in this thread and its future children wait for an answer on the descriptor returned; Linux 5.7.
int godwit_intercept_connects(void);

/// A call of connect(2) that waits for its answer.
struct godwit_connect {
    uint64_t id;
    /// 4 or 16; 0 for another family than IP, and -1 if the caller's memory cannot be read.
    int address_length;
    uint16_t port;
};

/// Takes the next call; `address` has room for 16 bytes.
int godwit_next_connect(int listener, struct godwit_connect *_Nonnull call, uint8_t *_Nonnull address);

/// Lets a call go on, or makes it fail with EACCES.
int godwit_answer_connect(int listener, uint64_t id, int is_allowed);

// ---- file systems

/// What statfs(2) tells, in plain numbers.
struct godwit_file_system {
    int64_t type;
    uint64_t block_size;
    uint64_t blocks;
    uint64_t blocks_available;
    uint64_t files;
    uint64_t files_free;
};

int godwit_statfs(const char *_Nonnull path, struct godwit_file_system *_Nonnull result);

int64_t godwit_list_attributes(const char *_Nonnull path, char *_Nullable buffer, size_t size);

int64_t godwit_get_attribute(
    const char *_Nonnull path, const char *_Nonnull name, void *_Nullable buffer, size_t size
);

int godwit_set_attribute(
    const char *_Nonnull path, const char *_Nonnull name, const void *_Nullable value, size_t size
);

int godwit_remove_attribute(const char *_Nonnull path, const char *_Nonnull name);

int godwit_mount(
    const char *_Nullable source, const char *_Nonnull target, const char *_Nullable type, unsigned long flags,
    const char *_Nullable options
);

int godwit_unmount(const char *_Nonnull target, int flags);

/// Makes a user namespace with these maps of user and group IDs (user_namespaces(7)), and gives a descriptor of it.
int godwit_mapped_namespace(const char *_Nonnull users, const char *_Nonnull groups);

/// Writes files as a member of a user namespace, which decides what the files in /proc/sys/user stand for.
///
/// `pairs` has a path and its content in turn, each ending with a null byte, and then an empty string.
int godwit_write_in_user_namespace(int namespace, const char *_Nonnull pairs);

/// Gives the calling thread a new, empty session keyring (session-keyring(7)).
int godwit_join_new_keyring(void);

/// Forks a child that waits in a new user and mount namespace until it is killed; for a process with one thread.
pid_t godwit_hold_namespaces(void);
/// Enters the user and mount namespace of a process, both or neither; for a process with one thread; Linux 5.8.
int godwit_enter_namespaces(pid_t pid);
/// Has a child in those namespaces mount an overlay of the folders `lower`, `upper` and `work` in `folder`.
int godwit_try_overlay(pid_t pid, const char *_Nonnull folder);
/// Binds a folder to another, with its owners shifted as in a user namespace (mount_setattr(2)); Linux 5.12.
int godwit_bind_mapped(const char *_Nonnull source, const char *_Nonnull target, int user_namespace);
/// Makes a mount and all mounts below it read-only (mount_setattr(2)); Linux 5.12.
int godwit_make_tree_read_only(const char *_Nonnull target);

// ---- mount flags (macros and enumerators of sys/mount.h under one type)

extern const unsigned long GODWIT_MS_RDONLY;
extern const unsigned long GODWIT_MS_NOSUID;
extern const unsigned long GODWIT_MS_NODEV;
extern const unsigned long GODWIT_MS_NOEXEC;
extern const unsigned long GODWIT_MS_REMOUNT;
extern const unsigned long GODWIT_MS_BIND;
extern const unsigned long GODWIT_MS_REC;
extern const unsigned long GODWIT_MS_PRIVATE;
extern const unsigned long GODWIT_MS_SLAVE;
extern const unsigned long GODWIT_MS_NOATIME;
extern const int GODWIT_MNT_DETACH;
extern const int GODWIT_UMOUNT_NOFOLLOW;

// ---- watching a process at its very end (ptrace(2))

/// Attaches to a process, so that it is held in its exit, whatever ends it, while all that it has open is still open; -1 with errno on failure.
int godwit_trace_exit(pid_t pid);

/// Whether a wait status says that a traced process is held in its exit.
int godwit_is_exit_stop(int status);

/// The wait status that a process which is held in its exit will have; -1 when it cannot be known.
int godwit_traced_status(pid_t pid);

/// Lets a traced process go on, with a signal unless that is 0.
int godwit_trace_continue(pid_t pid, int signal);

/// A descriptor that becomes readable when a child stops or ends, from now on; -1 with errno on failure.
int godwit_child_events(void);

/// Takes what such a descriptor has to say, without waiting.
void godwit_clear_child_events(int descriptor);

/// Two ends of a stream, both close-on-exec; -1 with errno on failure.
int godwit_socket_pair(int *_Nonnull first, int *_Nonnull second);

// ---- features

/// userfaultfd(2): a descriptor, or -1 with errno ENOSYS (not in the kernel) or EPERM (not for this user).
int godwit_userfaultfd(void);

/// The four registers, from EAX to EDX, that the processor answers a leaf of CPUID with; 0 where it does not know the leaf, and not on amd64.
int godwit_cpuid(uint32_t leaf, uint32_t subleaf, uint32_t registers[_Nonnull 4]);

/// Whether the kernel believes its clock to be set by NTP or the like (adjtimex(2)); -1 with errno on failure.
int godwit_clock_is_synchronized(void);

// ---- the file `control` of a container without a cgroup

/// Its numbers of 8 bytes each. CPU is in thousandths of a vCPU, memory in bytes, and 0 is no limit.
enum godwit_control_slot {
    // Written by the agent. A freeze is any number but 0, and another one each time.
    GODWIT_FREEZE, GODWIT_CPU_QUOTA, GODWIT_CPU_SHARE, GODWIT_CPU_WEIGHT, GODWIT_PROCESSORS, GODWIT_MEMORY_LIMIT,
    // Written by the shim: the freeze that it has completed, nanoseconds of CPU time, and the mean of runnable threads.
    GODWIT_FROZEN, GODWIT_CPU_TIME, GODWIT_DEMAND,
    GODWIT_MEMORY, GODWIT_MEMORY_PEAK, GODWIT_MEMORY_KILLS, GODWIT_THREADS,
    GODWIT_SLOT_COUNT
};
/// 0 when it cannot be read.
int64_t godwit_control_read(int file, enum godwit_control_slot slot);
int godwit_control_write(int file, enum godwit_control_slot slot, int64_t value);

// ---- networks

/// setns(2) for the calling thread alone, with a descriptor of a network namespace.
int godwit_enter_network(int descriptor);

/// Makes a TAP device without a packet information header; its descriptor does not wait.
int godwit_tap(const char *_Nonnull name);

/// A packet(7) socket that sends frames with their link header through one interface, and receives none.
int godwit_frame_socket(const char *_Nonnull interface);

/// F_SETLEASE of fcntl(2): whoever opens the file waits until the gate is opened. Fails while another has the file open.
int godwit_close_gate(int descriptor);
int godwit_is_gate_wanted(int descriptor);
void godwit_open_gate(int descriptor);

/// 1 if any program has a file open for writing, which is when a read lease is refused; 0 if none has; -1 if unknown.
int godwit_has_writer(int descriptor);

/// When an entry of a folder was created (statx(2)); -1 if its file system does not say.
int godwit_birth_time(int folder, const char *_Nonnull name, struct timespec *_Nonnull time);

// ---- landlock(7)

/// The version of the kernel's interface; -1 if it has none.
int godwit_landlock_version(void);

/// Lets the calling thread and its future children write only below a folder and to /dev/null; needs version 2.
int godwit_confine_writes(const char *_Nonnull folder);

#endif
