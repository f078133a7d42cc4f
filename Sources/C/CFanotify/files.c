#define _GNU_SOURCE
#include "CFanotify.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <string.h>
#include <sys/fanotify.h>
#include <sys/ioctl.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Wraps around for times that users have set beyond the year 2262. */
static int64_t nanoseconds(struct statx_timestamp time) {
    return (int64_t)((uint64_t)time.tv_sec * 1000000000 + time.tv_nsec);
}

/* FNV-1a. */
static uint64_t identity(const struct file_handle *handle) {
    uint64_t hash = 0xcbf29ce484222325;
    for (unsigned index = 0; index < handle->handle_bytes; index++) hash = (hash ^ handle->f_handle[index]) * 0x100000001b3;
    return hash;
}

int godwit_status_at(int folder, const char *name, struct godwit_file_status *status) {
    struct statx raw;
    int flags = AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT;
    if (statx(folder, name, flags, STATX_BASIC_STATS | STATX_BTIME, &raw) < 0) return -1;
    int64_t born = raw.stx_mask & STATX_BTIME ? nanoseconds(raw.stx_btime) : 0;
    *status = (struct godwit_file_status){
        .identity = (raw.stx_ino << 32 | raw.stx_ino >> 32) ^ (uint64_t)born,
        .size = (int64_t)raw.stx_size,
        .modified = nanoseconds(raw.stx_mtime),
        .born = born,
        .mode = raw.stx_mode,
        .user = raw.stx_uid,
        .group = raw.stx_gid,
        .links = raw.stx_nlink,
    };
    union {
        struct file_handle handle;
        char space[sizeof(struct file_handle) + MAX_HANDLE_SZ];
    } buffer = {.handle.handle_bytes = MAX_HANDLE_SZ};
    int mount;
    if (name_to_handle_at(folder, name, &buffer.handle, &mount, AT_EMPTY_PATH) < 0) return 0;
    status->identity = identity(&buffer.handle);
    return 0;
}

int godwit_parse_name_event(const uint8_t *buffer, int position, struct godwit_name_event *event) {
    struct fanotify_event_metadata head;
    /* Events are aligned to four bytes only. */
    memcpy(&head, buffer + position, sizeof head);
    *event = (struct godwit_name_event){
        .process = head.pid,
        .is_overflow = head.mask & FAN_Q_OVERFLOW,
        .is_created = head.mask & FAN_CREATE,
        .is_moved_in = head.mask & FAN_MOVED_TO,
        .is_removed = head.mask & (FAN_DELETE | FAN_MOVED_FROM),
        .is_folder = head.mask & FAN_ONDIR,
        .has_new_attributes = head.mask & FAN_ATTRIB,
        .is_written = head.mask & FAN_MODIFY,
    };
    int end = position + (int)head.event_len;
    for (int start = position + head.metadata_len; start < end;) {
        const struct fanotify_event_info_fid *info = (const void *)(buffer + start);
        const struct file_handle *handle = (const void *)info->handle;
        int handle_position = (int)(info->handle - buffer);
        if (info->hdr.info_type == FAN_EVENT_INFO_TYPE_FID) {
            event->file = identity(handle);
            event->file_handle = handle_position;
        } else if (info->hdr.info_type == FAN_EVENT_INFO_TYPE_DFID_NAME) {
            event->folder = identity(handle);
            event->folder_handle = handle_position;
            event->name = handle_position + (int)(sizeof *handle + handle->handle_bytes);
            event->name_length = (int)strlen((const char *)buffer + event->name);
        }
        start += info->hdr.len;
    }
    return end;
}

int godwit_open_handle(int folder, const uint8_t *buffer, int position) {
    return open_by_handle_at(folder, (struct file_handle *)(buffer + position), O_PATH | O_CLOEXEC);
}

static int open_resolving(int folder, const char *path, int flags, unsigned mode, uint64_t resolve) {
    struct open_how how = {.flags = flags | O_CLOEXEC, .mode = flags & O_CREAT ? mode : 0, .resolve = resolve};
    return (int)syscall(SYS_openat2, folder, path, &how, sizeof how);
}

int godwit_open_beneath(int folder, const char *path, int flags, unsigned mode) {
    if (path[0]) return open_resolving(folder, path, flags, mode, RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV);
    char own[40];
    snprintf(own, sizeof own, "/proc/self/fd/%d", folder);
    return open(own, flags | O_CLOEXEC, mode);
}

int godwit_open_in_root(int process, const char *path) {
    char name[40];
    snprintf(name, sizeof name, "/proc/%d/root", process);
    int root = open(name, O_PATH | O_CLOEXEC);
    if (root < 0) return -1;
    int result = open_resolving(root, path, O_PATH, 0, RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS);
    close(root);
    return result;
}

int godwit_clone_file(int source, int target, int64_t offset) {
    struct file_clone_range range = {.src_fd = source, .dest_offset = (uint64_t)offset};
    return ioctl(target, FICLONERANGE, &range);
}

int godwit_copy_bytes(int source, int64_t from, int target, int64_t to, int64_t count) {
    if (lseek(target, to, SEEK_SET) < 0) return -1;
    for (off_t position = from; count > 0;) {
        ssize_t done = sendfile(target, source, &position, (size_t)count);
        if (done < 0 && errno == EINTR) continue;
        if (done == 0) errno = ENODATA;
        if (done <= 0) return -1;
        count -= done;
    }
    return 0;
}
