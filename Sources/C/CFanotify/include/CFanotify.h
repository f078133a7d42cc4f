/* fanotify(7), and the calls on files that the journal needs and Swift cannot import.
 * Unless a comment says otherwise, they return -1 and set errno on failure. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

enum { GODWIT_EVENT_BATCH = 64 };

struct godwit_file_event {
    /* Negative when the kernel has dropped events. */
    int descriptor;
    int thread;
    /* The thread waits for godwit_fanotify_allow. */
    bool is_open;
    bool is_write;
};

struct godwit_file_status {
    /* A hash of the file handle, which unlike an inode number is not used again. */
    uint64_t identity;
    int64_t size, modified, born;
    uint32_t mode, user, group, links;
};

int godwit_fanotify_create(void);
/* Makes every open through the descriptor's mount wait, and perhaps reports when a writer closes. */
int godwit_fanotify_hold_opens(int group, int descriptor, bool reports_closes);
int godwit_fanotify_ignore_mount(int group, int descriptor);
int godwit_fanotify_watch_file(int group, int descriptor, bool is_watched);
/* Reads up to GODWIT_EVENT_BATCH events, and returns their number. */
int godwit_fanotify_read(int group, struct godwit_file_event *events);
/* Makes every open of one file wait. */
int godwit_fanotify_hold_file(int group, const char *path);
int godwit_fanotify_allow(int group, int descriptor);
/* The flags of the open(2) in which a thread waits; O_RDONLY in any other call. */
int godwit_pending_open_flags(int thread);

/* Does not follow a link. An empty name means the descriptor itself. */
int godwit_status_at(int folder, const char *name, struct godwit_file_status *status);
/* Opens a path below a folder without following links or entering other mounts. */
int godwit_open_beneath(int folder, const char *path, int flags, unsigned mode);
/* An O_PATH descriptor for a path as a process sees it. */
int godwit_open_in_root(int process, const char *path);
/* Reflinks a whole file to an offset of another. */
int godwit_clone_file(int source, int target, int64_t offset);
/* Fails with ENODATA if the source is shorter. */
int godwit_copy_bytes(int source, int64_t from, int target, int64_t to, int64_t count);
