#define _GNU_SOURCE
#include "CFanotify.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <sys/fanotify.h>
#include <sys/syscall.h>
#include <unistd.h>

int godwit_fanotify_create(void) {
    unsigned flags = FAN_CLASS_PRE_CONTENT | FAN_CLOEXEC | FAN_NONBLOCK | FAN_REPORT_TID | FAN_UNLIMITED_MARKS;
    return fanotify_init(flags, O_RDONLY | O_CLOEXEC | O_LARGEFILE);
}

/* By path, because fanotify_mark refuses O_PATH descriptors. */
static int mark_mount(int group, int descriptor, unsigned flags, uint64_t mask) {
    char path[40];
    snprintf(path, sizeof path, "/proc/self/fd/%d", descriptor);
    return fanotify_mark(group, FAN_MARK_ADD | FAN_MARK_MOUNT | flags, mask, AT_FDCWD, path);
}

int godwit_fanotify_hold_opens(int group, int descriptor, bool reports_closes) {
    return mark_mount(group, descriptor, 0, FAN_OPEN_PERM | FAN_ONDIR | (reports_closes ? FAN_CLOSE_WRITE : 0));
}

int godwit_fanotify_ignore_mount(int group, int descriptor) {
    unsigned flags = FAN_MARK_IGNORED_MASK | FAN_MARK_IGNORED_SURV_MODIFY;
    return mark_mount(group, descriptor, flags, FAN_MODIFY | FAN_CLOSE_WRITE);
}

int godwit_fanotify_watch_file(int group, int descriptor, bool is_watched) {
    unsigned flags = is_watched ? FAN_MARK_ADD : FAN_MARK_REMOVE;
    return fanotify_mark(group, flags, FAN_MODIFY | FAN_CLOSE_WRITE, descriptor, NULL);
}

int godwit_fanotify_read(int group, struct godwit_file_event *events) {
    struct fanotify_event_metadata buffer[GODWIT_EVENT_BATCH], *event = buffer;
    ssize_t length = read(group, buffer, sizeof buffer);
    if (length < 0) return -1;
    int count = 0;
    for (; FAN_EVENT_OK(event, length); event = FAN_EVENT_NEXT(event, length)) {
        events[count++] = (struct godwit_file_event){
            .descriptor = event->fd,
            .thread = event->pid,
            .is_open = event->mask & FAN_OPEN_PERM,
            .is_write = event->mask & FAN_MODIFY,
        };
    }
    return count;
}

int godwit_fanotify_hold_file(int group, const char *path) {
    return fanotify_mark(group, FAN_MARK_ADD, FAN_OPEN_PERM, AT_FDCWD, path);
}

int godwit_fanotify_allow(int group, int descriptor) {
    struct fanotify_response response = {.fd = descriptor, .response = FAN_ALLOW};
    return write(group, &response, sizeof response) < 0 ? -1 : 0;
}

static int flags_of_call(const char *text) {
    long number;
    unsigned long arguments[3];
    if (sscanf(text, "%ld %lx %lx %lx", &number, &arguments[0], &arguments[1], &arguments[2]) != 4) return O_RDONLY;
#ifdef SYS_open
    if (number == SYS_open) return arguments[1] & INT32_MAX;
    if (number == SYS_creat) return O_WRONLY | O_CREAT | O_TRUNC;
#endif
    /* Not openat2: its flags are in memory, where the job could change them after the kernel's permission check. */
    return number == SYS_openat ? arguments[2] & INT32_MAX : O_RDONLY;
}

int godwit_pending_open_flags(int thread) {
    char text[256];
    snprintf(text, sizeof text, "/proc/%d/syscall", thread);
    int file = open(text, O_RDONLY | O_CLOEXEC), flags = -1;
    if (file < 0) return -1;
    /* The file says "running" until the thread sleeps, which can take a period of its CPU quota. */
    for (int attempt = 0; attempt < 20000 && flags < 0; attempt++) {
        ssize_t length = pread(file, text, sizeof text - 1, 0);
        if (length <= 0) break;
        text[length] = 0;
        if (text[0] != 'r') {
            flags = flags_of_call(text);
        } else if (attempt < 3) {
            sched_yield();
        } else {
            usleep(100);
        }
    }
    close(file);
    return flags;
}
