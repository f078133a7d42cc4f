/* The process beside a task on its member. It is in the container's process tree, so checkpoints hold both. */

#include <linux/prctl.h>

#include "gang.h"
#include "system.h"
#include "task.h"

int send_frame(int socket, enum kind kind, long value, const char *bytes) {
    struct frame frame = {kind, (unsigned)value};
    return write_all(socket, &frame, sizeof frame) && (kind > ERRORS || write_all(socket, bytes, value));
}

int receive_frame(int socket, struct frame *frame, char *bytes, unsigned limit) {
    if (!read_all(socket, frame, sizeof *frame)) return 0;
    return frame->kind > ERRORS || (frame->value <= limit && read_all(socket, bytes, frame->value));
}

static char **take_words(char **text, const char *end, unsigned count) {
    if (count > end - *text) quit(OWN_FAILURE);
    char **words = allocate((count + 1l) * sizeof *words);
    for (unsigned at = 0; at < count; at++) {
        if (*text >= end) quit(OWN_FAILURE);
        words[at] = *text;
        *text += length_of(*text) + 1;
    }
    return words;
}

/* A task has its caller's environment, as under Slurm, except for the variables that describe the member. */
static char **with_own_variables(char **environment, char **own) {
    for (; *own; own++) {
        const char *value = *own, *name = next_part(&value, '=') ?: "";
        for (const char **start = list("GODWIT_", "HOSTNAME", "NODE_RANK", "PET_NODE_RANK", "NVIDIA_VISIBLE_DEVICES", "CUDA_VISIBLE_DEVICES"); *start; start++)
            if (after(*start, name)) environment = with_variable(environment, name, value);
    }
    if (!variable(environment, "SLURMD_NODENAME")) return environment;
    return with_variable(environment, "SLURMD_NODENAME", gang.members[gang.own].name);
}

static _Noreturn void execute(const struct request *request, const char *folder, char **arguments, char **environment) {
    call(setpgid, 0, 0);
    if (request->flags & SUPERVISED) call(prctl, PR_SET_PDEATHSIG, SIGKILL);
    call(umask, request->umask);
    unsigned long stack[2];
    call(prlimit64, 0, RLIMIT_STACK, 0, stack);
    stack[0] = request->stackLimit < stack[1] ? request->stackLimit : stack[1];
    call(prlimit64, 0, RLIMIT_STACK, stack, 0);
    if (call(chdir, folder) < 0 && request->flags & SUPERVISED)
        say(join("srun: ", gang.members[gang.own].name, " cannot enter ", folder, "; the task starts in the job's folder\n"));
    block_signals(0);
    fail_to_execute(arguments[0], search(arguments, environment));
}

struct stream {
    enum kind kind;
    int length, isInLine;
    char bytes[FRAME_LIMIT];
};

static void flush(int socket, struct stream *stream, int length) {
    if (length == 0) return;
    send_frame(socket, stream->kind, length, stream->bytes);
    memcpy(stream->bytes, stream->bytes + length, stream->length -= length);
}

/* Passes on what a pipe holds, and closes it at its end. */
static void pass_output(int socket, int *pipe, struct stream *stream, const char *label, int isByLines) {
    char bytes[4096];
    long count = call(read, *pipe, bytes, sizeof bytes), labelLength = length_of(label);
    if (count == 0) call(close, *pipe), *pipe = -1;
    int whole = 0;
    for (long at = 0; at < count; at++) {
        if (stream->length + labelLength >= FRAME_LIMIT) flush(socket, stream, whole ?: stream->length), whole = 0;
        if (!stream->isInLine) memcpy(stream->bytes + stream->length, label, labelLength), stream->length += labelLength;
        stream->bytes[stream->length++] = bytes[at];
        if (!(stream->isInLine = bytes[at] != '\n')) whole = stream->length;
    }
    flush(socket, stream, isByLines ? whole : stream->length);
}

/* Returns the task's status. `pipes` are its three standard streams. */
static int attend_task(int socket, long task, const int pipes[3], const char *label, unsigned flags) {
    enum { CALLER = 3, CHILD, FILE_COUNT };
    unsigned long childSignal = signal_bit(SIGCHLD);
    struct pollfd files[FILE_COUNT] = {
        {-1, POLLOUT, 0}, {pipes[OUTPUT], POLLIN, 0}, {pipes[ERRORS], POLLIN, 0}, {socket, POLLIN, 0},
        {(int)call(signalfd4, -1, &childSignal, sizeof childSignal), POLLIN, 0},
    };
    struct stream *streams = allocate(2 * sizeof *streams);
    streams[0].kind = OUTPUT, streams[1].kind = ERRORS;
    char input[INPUT_LIMIT], information[128];
    int status = -1, inputLength = 0;
    while (status < 0 || files[OUTPUT].fd >= 0 || files[ERRORS].fd >= 0) {
        /* ssh waits until the output is closed. srun does not wait for a daemon that has left the task's group. */
        if (await(files, FILE_COUNT, status >= 0 && flags & SUPERVISED ? 0 : -1) == 0) break;
        for (int at = 0; at < 2; at++)
            if (files[OUTPUT + at].revents) pass_output(socket, &files[OUTPUT + at].fd, &streams[at], label, flags & BY_LINES);
        if (files[INPUT].revents) {
            send_frame(socket, write_all(pipes[INPUT], input, inputLength) ? TAKEN : INPUT_CLOSED, 0, 0);
            files[INPUT].fd = -1;
        }
        if (files[CHILD].revents) {
            call(read, files[CHILD].fd, information, sizeof information);
            if (call(wait4, task, &status, WNOHANG) == task && flags & SUPERVISED) call(kill, -task, SIGKILL);
        }
        if (!files[CALLER].revents) continue;
        struct frame frame;
        if (!receive_frame(socket, &frame, input, sizeof input)) {
            if (status < 0 && flags & SUPERVISED) call(kill, -task, SIGKILL);
            quit(0);
        }
        if (frame.kind == SIGNAL && status < 0) call(kill, -task, frame.value);
        if (frame.kind == INPUT && frame.value == 0) call(close, pipes[INPUT]);
        if (frame.kind == INPUT && frame.value > 0) files[INPUT].fd = pipes[INPUT], inputLength = frame.value;
    }
    for (int at = 0; at < 2; at++) flush(socket, &streams[at], streams[at].length);
    return status;
}

void serve_task(int socket, char **own) {
    struct request request;
    if (!read_all(socket, &request, sizeof request) || request.size > REQUEST_LIMIT || !request.argumentCount) quit(OWN_FAILURE);
    char *text = allocate(request.size + 1), *end = text + request.size;
    if (!read_all(socket, text, request.size)) quit(OWN_FAILURE);
    const char *folder = *take_words(&text, end, 1), *label = *take_words(&text, end, 1);
    char **arguments = take_words(&text, end, request.argumentCount), **environment = take_words(&text, end, request.variableCount);
    if (length_of(label) > 16) quit(OWN_FAILURE);
    /* When the job is stopped, this process stays to pass on the task's last output. */
    block_signals(~0ul);
    int ends[3][2], pipes[3];
    for (int stream = 0; stream < 3; stream++) make_pipe(ends[stream]);
    long task = fork_process();
    if (task == 0) {
        for (int stream = 0; stream < 3; stream++) call(dup3, ends[stream][stream != INPUT], stream);
        execute(&request, folder, arguments, with_own_variables(environment, own));
    }
    call(setpgid, task, task);
    for (int stream = 0; stream < 3; stream++) call(close, ends[stream][stream != INPUT]), pipes[stream] = ends[stream][stream == INPUT];
    send_frame(socket, EXITED, attend_task(socket, task, pipes, label, request.flags), 0);
    /* Closing a socket with unread input would reset it, and the caller could lose the last frames. */
    for (char byte; read_all(socket, &byte, 1);) {}
    quit(0);
}
