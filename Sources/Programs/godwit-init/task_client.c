/* The caller's end of tasks: one process for all of them. */

#include "gang.h"
#include "system.h"
#include "task.h"

enum { SIGPIPE = 13 };

struct run {
    struct task *tasks;
    /* A socket for each task, -1 once it has ended; then standard input and the signals. */
    struct pollfd *files;
    /* Whether a task has not taken its last input yet. */
    char *isBehind;
    int count, flags;
};

struct task_limits task_limits;

/* In milliseconds. The grace period is the default of KillWait in slurm.conf. */
enum { TICK = 250, LONGEST_TICK = 5000, GRACE = 30000 };

struct stopwatch {
    long last, sinceStart, sinceFirstExit;
};

/* A task on this member needs no listener, which a job on one node does not have. */
static int connect_task(const struct run *run, int index) {
    enum { AF_UNIX = 1, SOCK_STREAM = 1 };
    if (run->tasks[index].member != gang.own) return dial(run->tasks[index].member, RUN);
    int ends[2];
    long error = call(socketpair, AF_UNIX, SOCK_STREAM | O_CLOEXEC, 0, ends);
    if (error) fail(OWN_FAILURE, "godwit-init: cannot make a socket: ", error_text(error));
    if (fork_process() == 0) {
        call(close, ends[0]);
        for (int earlier = 0; earlier < index; earlier++) call(close, run->files[earlier].fd);
        serve_task(ends[1], (char *[]){0});
    }
    call(close, ends[1]);
    return ends[0];
}

static void send_request(int socket, const struct task *task, int flags, char *buffer) {
    char folder[4096] = "", *next = buffer;
    call(getcwd, folder, sizeof folder);
    char **lists[] = {(char **)list(folder, task->label), task->arguments, task->environment};
    for (int at = 0; at < 3; at++) {
        for (char **word = lists[at]; *word; word++) {
            if (next - buffer + length_of(*word) >= REQUEST_LIMIT) fail(OWN_FAILURE, "godwit-init: the command is too long");
            next = append(next, *word) + 1;
        }
    }
    unsigned long stack[2];
    call(prlimit64, 0, RLIMIT_STACK, 0, stack);
    struct request request = {flags, call(umask, 0), count_of(task->arguments), count_of(task->environment), stack[0], next - buffer};
    call(umask, request.umask);
    write_all(socket, &request, sizeof request), write_all(socket, buffer, request.size);
    if (!task->readsInput) send_frame(socket, INPUT, 0, 0);
}

static void signal_tasks(const struct run *run, int signal) {
    for (int at = 0; at < run->count; at++)
        if (run->files[at].fd >= 0) send_frame(run->files[at].fd, SIGNAL, signal, 0);
}

static void pass_signal(const struct run *run, int file) {
    struct {
        int signal, error, code, sender, others[7], value, rest[20];
    } information;
    if (!read_all(file, &information, sizeof information)) return;
    if (information.signal == SIGNAL_TASKS) return signal_tasks(run, information.value);
    /* When the job is stopped, the init of each member signals its tasks itself. */
    if (information.signal != SIGTERM || information.sender != 1) signal_tasks(run, information.signal);
}

static int wants_input(const struct run *run) {
    int wants = 0;
    for (int at = 0; at < run->count; at++) {
        if (run->tasks[at].readsInput && run->isBehind[at]) return 0;
        wants |= run->tasks[at].readsInput;
    }
    return wants;
}

static void pass_input(const struct run *run, char *buffer) {
    long count = call(read, 0, buffer, INPUT_LIMIT);
    if (count == -EAGAIN || count == -EINTR) return;
    for (int at = 0; at < run->count; at++) {
        if (!run->tasks[at].readsInput) continue;
        send_frame(run->files[at].fd, INPUT, count > 0 ? count : 0, buffer);
        run->isBehind[at] = 1, run->tasks[at].readsInput = count > 0;
    }
}

/* Takes one frame of a task; returns whether the task has ended. */
static int take_frame(const struct run *run, int index, char *buffer) {
    struct task *task = &run->tasks[index];
    struct frame frame;
    if (!receive_frame(run->files[index].fd, &frame, buffer, FRAME_LIMIT)) {
        say(join("godwit-init: lost the connection to ", gang.members[task->member].name, "\n"));
        frame = (struct frame){EXITED, 255 << 8};
    }
    if (frame.kind == OUTPUT && !write_all(task->output, buffer, frame.value)) quit(128 + SIGPIPE);
    if (frame.kind == ERRORS) write_all(task->errors, buffer, frame.value);
    if (frame.kind == TAKEN) run->isBehind[index] = 0;
    if (frame.kind == INPUT_CLOSED || frame.kind == EXITED) task->readsInput = 0;
    if (frame.kind != EXITED) return 0;
    task->status = frame.value;
    call(close, run->files[index].fd), run->files[index].fd = -1;
    if (task->status && run->flags & ALL_OR_NONE) signal_tasks(run, SIGKILL);
    return 1;
}

static void enforce_limits(const struct run *run, struct stopwatch *watch, int hasExit) {
    long now = milliseconds(), tick = now - watch->last;
    watch->last = now;
    /* The clock jumps when the job is paused, restored or migrated. */
    if (tick < 0 || tick > LONGEST_TICK) return;
    long timeLeft = 1000l * task_limits.time - watch->sinceStart, waitLeft = 1000l * task_limits.afterFirstExit - watch->sinceFirstExit;
    watch->sinceStart += tick;
    if (hasExit) watch->sinceFirstExit += tick;
    if (timeLeft > 0 && tick >= timeLeft) say("srun: the step has reached its time limit\n"), signal_tasks(run, SIGTERM);
    if (task_limits.time && timeLeft < -GRACE) signal_tasks(run, SIGKILL);
    if (hasExit && waitLeft > 0 && tick >= waitLeft)
        say(join("srun: First task exited ", decimal(task_limits.afterFirstExit), "s ago\n")), signal_tasks(run, SIGKILL);
}

int run_tasks(struct task *tasks, int count, int flags) {
    struct run run = {tasks, allocate((count + 2) * sizeof *run.files), allocate(count), count, flags};
    /* A socket must not take the number of a standard stream that the caller has closed. */
    for (int stream = 0; stream < 3; stream++)
        if (call(fcntl, stream, F_GETFD) < 0) call(openat, AT_FDCWD, "/dev/null", O_RDWR);
    for (int at = 0; at < count; at++) run.files[at] = (struct pollfd){connect_task(&run, at), POLLIN, 0};
    unsigned long passed = signal_bit(SIGHUP) | signal_bit(SIGINT) | signal_bit(SIGQUIT) | signal_bit(SIGTERM) | signal_bit(SIGUSR1)
                           | signal_bit(SIGUSR2) | signal_bit(SIGNAL_TASKS);
    if (!(flags & SUPERVISED)) passed = 0;
    block_signals(passed | signal_bit(SIGPIPE));
    struct pollfd *input = &run.files[count], *signals = input + 1;
    *signals = (struct pollfd){(int)call(signalfd4, -1, &passed, sizeof passed), POLLIN, 0};
    char *buffer = allocate(REQUEST_LIMIT);
    for (int at = 0; at < count; at++) send_request(run.files[at].fd, &tasks[at], flags, buffer);
    struct stopwatch watch = {milliseconds(), 0, 0};
    int hasLimits = task_limits.time || task_limits.afterFirstExit;
    for (int running = count; running > 0;) {
        *input = (struct pollfd){wants_input(&run) ? 0 : -1, POLLIN, 0};
        await(run.files, count + 2, hasLimits ? TICK : -1);
        if (hasLimits) enforce_limits(&run, &watch, running < count);
        if (input->revents) pass_input(&run, buffer);
        if (signals->revents) pass_signal(&run, signals->fd);
        for (int at = 0; at < count; at++)
            if (run.files[at].revents) running -= take_frame(&run, at, buffer);
    }
    int highest = 0;
    for (int at = 0; at < count; at++) {
        int signal = tasks[at].status & 0x7f, code = signal ? 128 + signal : tasks[at].status >> 8 & 0xff;
        if (code > highest) highest = code;
    }
    return highest;
}
