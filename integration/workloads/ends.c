/* Ends in the way that its first argument names: code:N, segv, memory (until it is killed), flood (prints 8 MiB),
 * never (prints the time ten times a second, and each SIGUSR1),
 * open FILE... (prints its user and whether it may open each, and ends with code 5 when it may not),
 * task FOLDER (notes its host name and $WORD in FOLDER/starts; waits while FOLDER/hold-INDEX exists, and ends with
 * code 3 when FOLDER/fail-INDEX does). */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static volatile sig_atomic_t warnings;

static void warn(int number) { warnings++; }

static void never(void)
{
    signal(SIGUSR1, warn);
    for (int told = 0;; usleep(100000)) {
        int isWarned = told < warnings;
        struct timespec now;
        clock_gettime(CLOCK_REALTIME, &now);
        dprintf(1, "%s %.3f\n", isWarned ? "warned" : "at", now.tv_sec + now.tv_nsec / 1e9);
        told += isWarned;
    }
}

int main(int count, char **words)
{
    const char *how = count > 1 ? words[1] : "code:0";
    if (!strncmp(how, "code:", 5)) return atoi(how + 5);
    if (!strncmp(how, "sleep:", 6)) /* Seconds, one at a time: a restore ends a sleep. */
        for (double left = atof(how + 6); left > 0; left--) usleep(left > 1 ? 1e6 : left * 1e6);
    if (!strcmp(how, "never")) never();
    if (!strcmp(how, "segv")) *(volatile int *)8 = 1;
    if (!strcmp(how, "memory"))
        for (;;) memset(malloc(1 << 20), 1, 1 << 20);
    if (!strcmp(how, "flood"))
        for (int i = 0; i < 131072; i++) printf("%06d %056d\n", i, i);
    if (!strcmp(how, "task")) {
        char hold[64], fail[64];
        const char *index = getenv("GODWIT_TASK_INDEX") ?: "";
        snprintf(hold, sizeof hold, "hold-%s", index);
        snprintf(fail, sizeof fail, "fail-%s", index);
        if (chdir(words[2])) return 4;
        dprintf(open("starts", O_WRONLY | O_APPEND | O_CREAT, 0644), "%s %s\n", getenv("HOSTNAME"), getenv("WORD"));
        printf("task %s\n", index);
        while (!access(hold, F_OK)) usleep(20000);
        return access(fail, F_OK) ? 0 : 3;
    }
    if (!strcmp(how, "open")) {
        int denied = 0;
        printf("user %d group %d\n", (int)getuid(), (int)getgid());
        for (int i = 2; i < count; i++) {
            int isOpen = open(words[i], O_RDONLY) >= 0;
            printf("%s %s\n", words[i], isOpen ? "opens" : "is closed");
            denied += !isOpen;
        }
        return denied ? 5 : 0;
    }
    return 0;
}
