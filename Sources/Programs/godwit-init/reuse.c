#include "reuse.h"

#include <linux/prctl.h>

#include "system.h"
#include "traced.h"

enum { REQUEST_LIMIT = 1 << 16 };

static void replace_variable(char **environment, char *assignment) {
    for (; *environment; environment++) {
        int at = 0;
        while (assignment[at] && assignment[at] != '=' && assignment[at] == (*environment)[at]) at++;
        if (assignment[at] == '=' && (*environment)[at] == '=') *environment = assignment;
    }
}

/* Hands signals on to a task's init until that has ended, and then kills what the task has left running. */
static int await_task(long task, unsigned long *all) {
    int status = 0;
    for (long ended = 0; ended != task;) {
        long signal = call(rt_sigtimedwait, all, 0, 0, sizeof *all);
        if (signal > 0 && signal != SIGCHLD) call(kill, task, signal);
        while ((ended = call(wait4, -1, &status, WNOHANG)) > 0 && ended != task) {}
    }
    /* Asked first, because kill(-1) visits every process of the machine. */
    if (call(wait4, -1, 0, WNOHANG) < 0) return status;
    do signal_all(SIGKILL);
    while (call(wait4, -1) > 0);
    return status;
}

long serve_array(char ***arguments, char **environment, unsigned long *all) {
    char *request = allocate(REQUEST_LIMIT), **words = allocate(REQUEST_LIMIT * sizeof *words);
    if (!is_first()) fail(2, "godwit-init: --tasks is only for the first process of a container");
    long size;
    for (;;) {
        size = call(read, 0, request, REQUEST_LIMIT);
        if (size <= 0) quit(0);
        /* These signals were meant for the task before. */
        long no_wait[2] = {0, 0};
        while (call(rt_sigtimedwait, all, 0, no_wait, sizeof *all) > 0) {}
        long task = call(clone, SIGCHLD);
        if (task == 0) break;
        if (task < 0) say("godwit-init: no process can be started\n");
        int status = task < 0 ? 126 << 8 : await_task(task, all);
        call(write, 0, &status, sizeof status);
    }
    call(close, 0);
    call(openat, AT_FDCWD, "/dev/null", O_RDONLY);
    call(prctl, PR_SET_CHILD_SUBREAPER, 1);
    long count = -1;
    for (long at = 0, start = 0; at < size; at++) {
        if (request[at]) continue;
        if (count >= 0) words[count++] = request + start;
        else if (at == start) count = 0;
        else replace_variable(environment, request + start);
        start = at + 1;
    }
    *arguments = words;
    return count;
}
