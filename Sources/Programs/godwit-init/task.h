/* Runs programs on members, and carries their input, output, signals and exit status. */
#pragma once

struct task {
    int member;
    char **arguments, **environment;
    /* Put before each line of output; may be empty. */
    const char *label;
    int output, errors, readsInput;
    /* As wait(2) gives it; set by `run_tasks`. */
    int status;
};

enum {
    /* Output is passed on in whole lines. */
    BY_LINES = 1,
    /* As under srun: tasks get the caller's signals, and their processes end with them and with the caller. */
    SUPERVISED = 2,
    /* The first failure kills the other tasks. */
    ALL_OR_NONE = 4,
};

/* Asks the caller of supervised tasks to send them the signal that is its value. */
enum { SIGNAL_TASKS = 43 };

/* The seconds after which `run_tasks` ends the tasks, from their start and from the first exit; 0 for never. */
extern struct task_limits {
    int time, afterFirstExit;
} task_limits;

/* Runs the tasks at once, in the caller's folder. Returns the highest exit code, which is 128 + N for signal N. */
int run_tasks(struct task *tasks, int count, int flags);

/* The other end of one task's connection; `environment` is the member's own. */
_Noreturn void serve_task(int socket, char **environment);

/* A connection begins with a request. Its words follow, each ended by a zero byte: folder, label, arguments, environment. */
struct request {
    unsigned flags, umask, argumentCount, variableCount;
    unsigned long stackLimit, size;
};

enum { REQUEST_LIMIT = 8 << 20, FRAME_LIMIT = 1 << 16, RLIMIT_STACK = 3 };

/* A pipe that has room takes this much without blocking. The next INPUT waits for TAKEN, so neither end blocks the other. */
enum { INPUT_LIMIT = 4096 };

/* Then come frames. The value of the first three kinds is the number of bytes that follow; empty INPUT ends the input. */
struct frame {
    enum kind { INPUT, OUTPUT, ERRORS, TAKEN, INPUT_CLOSED, SIGNAL, EXITED } kind;
    unsigned value;
};

int send_frame(int socket, enum kind kind, long value, const char *bytes);
int receive_frame(int socket, struct frame *frame, char *bytes, unsigned limit);
