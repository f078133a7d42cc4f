/* Preloaded into Godwit's CRIU, so that post-copy works for a container with a user namespace.

   Each process that CRIU restores creates a userfaultfd for its own memory. The system call needs a capability in the node's
   user namespace, which the process has left by then. An ioctl on /dev/userfaultfd does the same, and needs only a descriptor.

   CRIU cannot open the device, because it runs in the container's cgroup. It inherits a descriptor, whose number is in
   GODWIT_USERFAULTFD. The restored processes close all that they inherit, so each borrows it from CRIU's privileged helper
   process for this one call. No code of the job runs meanwhile.

   The page daemon gets GODWIT_USERFAULTFD=-1. It needs no device, only the epoll_wait below. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Kernel headers have this only since Linux 6.1. */
#define USERFAULTFD_IOC_NEW _IO(0xAA, 0)

/* CRIU exports this function (criu/include/namespaces.h), which runs `call` in the helper process. */
extern int __userns_call(const char *name, int (*call)(void *, int, pid_t), int flags, void *argument, size_t size, int descriptor);
enum { RETURNS_DESCRIPTOR = 2 };

enum { IDLE_WAIT_MILLISECONDS = 10 };

static int device = -1;
static int is_page_daemon;

__attribute__((constructor)) static void find_device(void) {
    const char *number = getenv("GODWIT_USERFAULTFD");
    is_page_daemon = number && atoi(number) < 0;
    /* The programs that CRIU executes must not inherit it. */
    if (number && fcntl(atoi(number), F_SETFD, FD_CLOEXEC) == 0) device = atoi(number);
}

static int lend_device(void *argument, int descriptor, pid_t caller) {
    (void)argument, (void)descriptor, (void)caller;
    return dup(device);
}

static int create_through_device(long flags) {
    int borrowed = __userns_call("lend_device", lend_device, RETURNS_DESCRIPTOR, NULL, 0, -1);
    if (borrowed < 0) {
        errno = EPERM;
        return -1;
    }
    int result = ioctl(borrowed, USERFAULTFD_IOC_NEW, flags);
    int error = errno;
    close(borrowed);
    errno = error;
    return result;
}

/* `criu lazy-pages` polls in a busy loop. On a busy node that uses up its share of CPU, so each page fault waits for its next
   time slice. It sends its next request after a poll without events, so the following poll can sleep until the reply or a fault. */
int epoll_wait(int descriptor, struct epoll_event *events, int capacity, int timeout) {
    static int was_idle;
    if (is_page_daemon && was_idle && timeout == 0) timeout = IDLE_WAIT_MILLISECONDS;
    int count;
    do count = epoll_pwait(descriptor, events, capacity, timeout, NULL);
    while (is_page_daemon && count < 0 && errno == EINTR);
    was_idle = count == 0;
    return count;
}

long syscall(long number, ...) {
    /* Another library's constructor may call this before ours has run. */
    static long (*original)(long, ...);
    if (!original) original = dlsym(RTLD_NEXT, "syscall");

    long words[6];
    va_list rest;
    va_start(rest, number);
    for (int index = 0; index < 6; index++) words[index] = va_arg(rest, long);
    va_end(rest);

    long result = original(number, words[0], words[1], words[2], words[3], words[4], words[5]);
    if (number == SYS_userfaultfd && result < 0 && errno == EPERM) return create_through_device((int)words[0]);
    return result;
}
