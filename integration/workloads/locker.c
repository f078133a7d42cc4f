// locker FOLDER: counts in FOLDER/locked while it holds a lock of each kind there, with enough memory for post-copy.
// Like SQLite, it fails when the path of its database leads to another inode.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

static volatile char memory[40 << 20];

static int create(const char *path) { return open(path, O_RDWR | O_CREAT, 0644); }

int main(int count, char **words) {
    if (count != 2 || chdir(words[1]) != 0) return 2;
    for (size_t at = 0; at < sizeof memory; at += 4096) memory[at] = 1;
    struct flock whole = {.l_type = F_WRLCK};
    int counts = create("locked");
    if (flock(counts, LOCK_EX | LOCK_NB) != 0 || fcntl(create("posix"), F_SETLK, &whole) != 0 ||
        fcntl(create("ofd"), F_OFD_SETLK, &whole) != 0)
        return 3;
    char page[512] = "SQLite format 3";
    struct stat opened, now;
    if (write(create("/own.db"), page, sizeof page) < 0 || stat("/own.db", &opened) != 0) return 4;
    for (int number = 0;; number++) {
        if (stat("/own.db", &now) != 0 || now.st_ino != opened.st_ino || now.st_size != opened.st_size) return 5;
        dprintf(counts, "%d\n", number);
        usleep(20000);
    }
}
