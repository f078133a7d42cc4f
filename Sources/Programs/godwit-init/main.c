/* godwit-init PATH PROGRAM ARGUMENT...: the first process of a container. It runs PATH with the arguments that follow, hands signals on to it, and
   reaps what others leave behind. With --attended for PATH it starts nothing: the agent starts the program beside it, on a user's terminal.
   With --stop-all=N before PATH, signal 42 makes it send signal N to every process, and then stay until all of them have ended.
   With --stdin=FILE, --stdout=FILE and --stderr=FILE after that, in this order, the program has those files as its standard streams.
   With --exec for PATH, this process is replaced by PROGRAM.
   With --search for PATH, PROGRAM is looked for as with --exec, and run as a child.
   With --portable first it starts a second init that does the rest; CRIU, run inside the container, dumps that one with all below it.
   With --adopt first it starts nothing, and waits for the second init that CRIU restores. With --criu first it runs CRIU.
   With --member before --stop-all, it first joins the other members of its job (gang.h). --idle-member does only that, and waits for signal 42.
   With --ssh or --srun first, as the interpreter of a script, it is that command. --signal-steps N signals the tasks of srun.
   They also get the signal whose number is in GODWIT_STEP_SIGNAL, instead of the program.
   With --tasks first, it waits for the tasks of an array, and does the rest for each of them (reuse.h).
   With --chdir=FOLDER before all of these, it first enters that folder. runc would do so as root, which NFS with root_squash refuses.
   With --traced before all of these, it runs under PRoot (traced.h).
   With --from=FILE alone, it reads FILE and deletes it: the whole environment, an empty word, and its own command line, each word ended by a zero byte.

   The kernel keeps every signal without a handler from the first process of a PID namespace, and gives it all orphans. A program that does not expect
   that cannot be asked to end, calls abort() in vain, and fills the container with zombies.

   It uses no library, so that it runs in any image, and is small. It lies in the container's writable layer and goes with it into checkpoints. */

#include <linux/prctl.h>

#include "gang.h"
#include "reuse.h"
#include "step.h"
#include "system.h"
#include "traced.h"

/* Ends as the program did. An exit status cannot tell a signal from a number, so the name that this process leaves says it: `signal 6`. */
static void end(int status) {
    int signal = status & 0x7f;
    if (signal == 0) quit(status >> 8 & 0xff);
    /* Only the first process of a PID namespace cannot die of the signal itself. */
    if (!is_first()) {
        unsigned long only = 1ul << (signal - 1);
        call(prctl, PR_SET_DUMPABLE, 0, 0, 0);
        call(kill, call(getpid, 0, 0, 0, 0), signal, 0, 0);
        call(rt_sigprocmask, SIG_UNBLOCK, &only, 0, sizeof only);
    }
    char name[] = {'s', 'i', 'g', 'n', 'a', 'l', ' ', 0, 0, 0};
    int at = 7;
    if (signal > 9) name[at++] = (char)('0' + signal / 10);
    name[at] = (char)('0' + signal % 10);
    call(prctl, PR_SET_NAME, name, 0, 0);
    quit(128 + signal);
}

/* Signals of the agent: that the program was started, and that it has ended, with its exit code as the value. */
enum { ATTACHED = 40, ENDED = 41 };

static void attend(unsigned long *all) {
    long minute[2] = {60, 0};
    int information[32];
    for (int isAttached = 0;;) {
        long signal = call(rt_sigtimedwait, all, information, isAttached ? 0 : minute, sizeof *all);
        if (signal == -EAGAIN) {
            say("godwit-init: nobody has attached within a minute\n");
            quit(124);
        }
        /* si_value, at byte 24 of a siginfo_t. */
        if (signal == ENDED) quit(information[6] & 0xff);
        if (signal == ATTACHED) isAttached = 1;
        else if (signal > 0 && signal != SIGCHLD) isAttached ? signal_all((int)signal) : end((int)signal);
        while (call(wait4, -1, 0, WNOHANG, 0) > 0) {}
    }
}

enum { STOP_ALL = 42 };

enum { WORDS_LIMIT = 1 << 20 };

/* The file is opened in the container with the program's rights, and CRIU restores its position as that of any open file. */
static void redirect(const char *input) {
    call(close, 0, 0, 0, 0);
    long error = call(openat, AT_FDCWD, input, O_RDONLY | O_NOCTTY, 0);
    if (error == 0) return;
    say("godwit-init: cannot open ");
    say(input);
    say(error == -ENOENT   ? " for `stdin`: the container has no such file\n"
        : error == -EACCES ? " for `stdin`: the job's user may not read it\n"
                           : " for `stdin`\n");
    quit(1);
}

/* Makes a file the descriptor 1 or 2. Standard error shares the position of standard output if `output` is the same file. */
static void redirect_output(long descriptor, const char *path, const char *output) {
    long file = output && is(output, path) ? call(dup, 1) : call(openat, AT_FDCWD, path, O_WRONLY | O_CREAT | O_TRUNC | O_NOCTTY, 0666);
    if (file < 0) fail(1, "godwit-init: cannot write ", path, descriptor == 1 ? " for `stdout`: " : " for `stderr`: ", error_text(file));
    call(dup3, file, descriptor);
    call(close, file);
}

/* The number of the second init. The lower ones stay free for the runc and CRIU that restore it: the kernel gives none below 300 twice. */
enum { SECOND_INIT = 100 };

/* Uses up the process numbers below that of the second init. */
static void skip_numbers(void) {
    for (long child = 1; child > 0 && child < SECOND_INIT - 1;) {
        if ((child = call(clone, SIGCHLD, 0, 0, 0)) == 0) quit(0);
        if (child > 0) call(wait4, child, 0, 0, 0);
    }
}

/* Hands signals on to the second init, and ends as that does. */
static void supervise(unsigned long *all) {
    for (;;) {
        long signal = call(rt_sigtimedwait, all, 0, 0, sizeof *all);
        /* The agent continues each process itself. */
        if (signal > 0 && signal != SIGCHLD && signal != SIGCONT) call(kill, SECOND_INIT, signal, 0, 0);
        int status = 0;
        long ended;
        while ((ended = call(wait4, -1, &status, WNOHANG, 0)) > 0)
            if (ended == SECOND_INIT) end(status);
    }
}

/* Returns only in the second init, which leads the job's session and takes its orphans. */
static void start_second_init(unsigned long *all) {
    skip_numbers();
    long child = call(clone, SIGCHLD, 0, 0, 0);
    if (child == SECOND_INIT) supervise(all);
    if (child != 0) {
        say("godwit-init: no process can be started\n");
        quit(126);
    }
    call(setsid, 0, 0, 0, 0);
    call(prctl, PR_SET_CHILD_SUBREAPER, 1, 0, 0);
}

enum { O_NEW = O_WRONLY | O_CREAT | O_EXCL, MS_BIND = 4096, MNT_DETACH = 2, LINE_LIMIT = 4096 + 256 };

/* Appends a line of smaps, `RANGE MODE OFFSET MAJOR:MINOR INODE PATH` with the device and inode that stat(2) gives for the path. */
static char *append_mapping(char *to, const char *line, int *isChanged) {
    const char *device = line, *path;
    for (int blanks = 0; *device && blanks < 3;) blanks += *device++ == ' ';
    path = device;
    unsigned long major = read_number(&path, 16), minor = read_number(&path, 16), status[18];
    while (*path && *path != '/') path++;
    /* The other lines begin with a capital letter. */
    if ((*line >= 'A' && *line <= 'Z') || !*path || call(newfstatat, AT_FDCWD, path, status, 0) != 0) return append(to, line);
    unsigned long trueMajor = status[0] >> 8 & 0xfff, trueMinor = (status[0] & 0xff) | (status[0] >> 12 & 0xfff00);
    *isChanged |= major != trueMajor || minor != trueMinor;
    while (line < device) *to++ = *line++;
    to = append(append_number(append(append_number(to, trueMajor, 16), ":"), trueMinor, 16), " ");
    return append(append(append_number(to, status[1], 10), " "), path);
}

/* Copies smaps with those lines; false when they were right, or on a failure. */
static int copy_mappings(const char *source, const char *target) {
    long from = call(openat, AT_FDCWD, source, O_RDONLY, 0), to = call(openat, AT_FDCWD, target, O_NEW, 0400), count;
    char input[4096], line[LINE_LIMIT], output[sizeof input * 2 + LINE_LIMIT];
    int isChanged = 0, isWhole = 1, length = 0;
    while (isWhole && (count = call(read, from, input, sizeof input, 0)) > 0) {
        char *next = output;
        for (long index = 0; index < count; index++) {
            if (input[index] != '\n' && length < LINE_LIMIT - 1) line[length++] = input[index];
            if (input[index] != '\n') continue;
            line[length] = 0, length = 0;
            next = append(append_mapping(next, line, &isChanged), "\n");
        }
        isWhole = call(write, to, output, next - output, 0) == next - output;
    }
    call(close, from, 0, 0, 0), call(close, to, 0, 0, 0);
    return isChanged && isWhole && count == 0;
}

/* Before Linux 6.8, smaps names the device below overlayfs. An unprivileged CRIU opens mapped files by their paths, and refuses those that seem to be on
   another device. So during a dump the smaps of the stopped job are covered with corrected copies. */
static void cover_mappings(const char *process, int isCovered) {
    if (whole_number(process) < SECOND_INIT) return;
    char place[48], copy[48];
    append(append(append(place, "/proc/"), process), "/smaps");
    append(append(copy, "/dev/.godwit-smaps-"), process);
    /* Also those that an interrupted dump has left. */
    call(umount2, place, MNT_DETACH);
    call(unlinkat, AT_FDCWD, copy);
    if (isCovered && copy_mappings(place, copy)) call(mount, copy, place, 0, MS_BIND);
}

/* CRIU reads from /proc/PID/map_files whether a mapped file is writable. The kernel caches that by address, and keeps it when another file is mapped there.
   A dump with the old mode cannot be restored. Reconfiguring /proc, even without a change, empties the cache. */
static void forget_mappings(void) {
    enum { PICK_CLOEXEC = 1, RECONFIGURE = 7 };
    long proc = call(fspick, AT_FDCWD, "/proc", PICK_CLOEXEC);
    long error = proc < 0 ? proc : call(fsconfig, proc, RECONFIGURE);
    if (error < 0) fail(OWN_FAILURE, "godwit-init: cannot refresh ", "/proc", " for CRIU: ", error_text(error));
    call(close, proc);
}

/* A restore does not advance the kernel's next number, so the job's new processes would take those that the next restore needs. */
static void run_criu(char **arguments, char **environment) {
    int status = 127 << 8;
    forget_mappings();
    each_process(cover_mappings, 1);
    long child = call(clone, SIGCHLD, 0, 0, 0);
    if (child == 0) call(execve, arguments[0], arguments, environment, 0);
    if (child > 0) call(wait4, child, &status, 0, 0), each_process(cover_mappings, 0), skip_numbers();
    end(status);
}

__attribute__((used, noreturn)) void begin(long *stack) {
    long count = stack[0];
    char **arguments = (char **)(stack + 1);
    char **environment = arguments + count + 1;
    const char *source = count == 2 ? after("--from=", arguments[1]) : 0;
    if (source) {
        long file = call(openat, AT_FDCWD, source, O_RDONLY, 0), size = call(lseek, file, 0, SEEK_END, 0);
        call(lseek, file, 0, SEEK_SET, 0);
        char *text = size < 0 || size > WORDS_LIMIT ? 0 : __builtin_alloca((unsigned long)size + 1);
        if (!text || call(read, file, text, size, 0) != size) {
            say("godwit-init: the command and the environment cannot be read, or have more than 1 MiB\n");
            quit(126);
        }
        call(close, file, 0, 0, 0);
        call(unlinkat, AT_FDCWD, source, 0, 0);
        unsigned long found = 0;
        for (long at = 0; at < size; at++) found += !text[at];
        char **next = environment = __builtin_alloca((found + 1) * sizeof *next);
        arguments = 0;
        for (long at = 0, start = 0; at < size; at++) {
            if (text[at]) continue;
            if (!arguments && at == start) *next++ = 0, arguments = next;
            else *next++ = text + start;
            start = at + 1;
        }
        *next = 0;
        count = arguments ? next - arguments : 0;
    }
    if (count < 3) {
        say("Usage: godwit-init PATH PROGRAM ARGUMENT...\nGodwit's agent starts it, as the first process of a container.\n");
        quit(2);
    }
    if (is("--traced", arguments[1])) arguments = begin_traced(arguments + 2), count = count_of(arguments);
    if (is("--criu", arguments[1])) run_criu(arguments + 2, environment);
    if (is("--ssh", arguments[1])) run_ssh(arguments + 2, environment);
    if (is("--srun", arguments[1])) run_step(arguments + 2, environment);
    if (is("--srun-rank", arguments[1])) run_rank(arguments + 2, environment);
    if (is("--signal-steps", arguments[1])) signal_steps(whole_number(arguments[2])), quit(0);
    unsigned long all = ~0ul, before = 0;
    call(rt_sigprocmask, SIG_SETMASK, &all, &before, sizeof all);
    const char *folder = count > 3 ? after("--chdir=", arguments[1]) : 0;
    if (folder) {
        long error = call(chdir, folder);
        if (error < 0) fail(OWN_FAILURE, "godwit-init: cannot enter the working directory ", folder, ": ", error_text(error));
        arguments++, count--;
    }
    if (is("--attended", arguments[1])) attend(&all);
    if (is("--adopt", arguments[1])) supervise(&all);
    if (is("--tasks", arguments[1])) count = serve_array(&arguments, environment, &all);
    if (count > 3 && is("--portable", arguments[1])) start_second_init(&all), arguments++, count--;
    int isIdle = count > 3 && is("--idle-member", arguments[1]), isMember = isIdle || (count > 3 && is("--member", arguments[1]));
    if (isMember) arguments++, count--;
    const char *rest;
    long stopSignal = 0;
    if (count > 3 && (rest = after("--stop-all=", arguments[1]))) {
        while (*rest) stopSignal = stopSignal * 10 + (*rest++ - '0');
        arguments++;
    }
    const char *input = arguments[2] && arguments[3] ? after("--stdin=", arguments[1]) : 0;
    if (input) arguments++;
    const char *output = arguments[2] && arguments[3] ? after("--stdout=", arguments[1]) : 0;
    if (output) arguments++;
    const char *errors = arguments[2] && arguments[3] ? after("--stderr=", arguments[1]) : 0;
    if (errors) arguments++;
    int isReplaced = is("--exec", arguments[1]), isSearched = isReplaced || is("--search", arguments[1]);
    long program = isReplaced ? 0 : call(clone, SIGCHLD, 0, 0, 0);
    if (program == 0) {
        if (isMember) join_gang(environment);
        if (isIdle) quit(0);
        /* A group of its own: what it sends to its group must not come back through this process. */
        if (!isReplaced) call(setpgid, 0, 0, 0, 0);
        call(rt_sigprocmask, SIG_SETMASK, &before, 0, sizeof before);
        if (input) redirect(input);
        if (output) redirect_output(1, output, 0);
        if (errors) redirect_output(2, errors, output);
        long error = isSearched ? search(arguments + 2, environment)
                                : call(execve, arguments[1], (arguments + 2), environment, 0);
        fail_to_execute(arguments[isSearched ? 2 : 1], error);
    }
    if (program < 0) {
        say("godwit-init: no process can be started\n");
        quit(126);
    }
    int stepSignal = whole_number(variable(environment, "GODWIT_STEP_SIGNAL"));
    for (int isStopping = 0, result = -1;;) {
        long signal = call(rt_sigtimedwait, &all, 0, 0, sizeof all);
        if (stopSignal && signal == STOP_ALL) {
            isStopping = 1;
            /* A stopped process would not act on the signal. */
            signal_all(SIGCONT);
            signal_all((int)stopSignal);
        } else if (signal > 0 && signal == stepSignal) {
            signal_steps(stepSignal);
        } else if (signal > 0 && signal != SIGCHLD && result < 0) {
            call(kill, program, signal, 0, 0);
        }
        /* One SIGCHLD may stand for many, and the wait may have been cut short by a checkpoint. */
        int status = 0;
        long ended;
        while ((ended = call(wait4, -1, &status, WNOHANG, 0)) > 0)
            if (ended == program && result < 0) result = status;
        /* The end of this process kills all others, so a stop waits until no child is left. */
        int isWaiting = isIdle && result == 0;
        if (result >= 0 && (isStopping ? ended < 0 : !isWaiting)) end(isWaiting ? (int)stopSignal : result);
    }
}
