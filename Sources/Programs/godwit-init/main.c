/* godwit-init PATH PROGRAM ARGUMENT...: the first process of a container. It runs PATH with the arguments that follow, hands signals on to it, and
   reaps what others leave behind. With --attended for PATH it starts nothing: the agent starts the program beside it, on a user's terminal.
   With --stop-all=N before PATH, signal 42 makes it send signal N to every process, and then stay until all of them have ended.
   With --stdin=FILE after that, the program reads FILE as its standard input. With --exec for PATH, this process is replaced by PROGRAM.
   With --search for PATH, PROGRAM is looked for as with --exec, and run as a child.
   With --portable first it starts a second init that does the rest; CRIU, run inside the container, dumps that one with all below it.
   With --adopt first it starts nothing, and waits for the second init that CRIU restores. With --criu first it runs CRIU.
   With --from=FILE alone, it reads FILE and deletes it: the whole environment, an empty word, and its own command line, each word ended by a zero byte.

   The kernel keeps every signal without a handler from the first process of a PID namespace, and gives it all orphans. A program that does not expect
   that cannot be asked to end, calls abort() in vain, and fills the container with zombies.

   It uses no library, so that it runs in any image, and is a few KiB. It lies in the container's writable layer and goes with it into checkpoints. */

#if defined(__x86_64__)

enum { WRITE = 1, SIGPROCMASK = 14, CLONE = 56, EXECVE = 59, WAIT4 = 61, KILL = 62, SETPGID = 109 };
enum { SIGTIMEDWAIT = 128, PRCTL = 157, EXIT_GROUP = 231, OPENAT = 257, CLOSE = 3, SETSID = 112, GETPID = 39, READ = 0, LSEEK = 8, UNLINKAT = 263 };
enum { MOUNT = 165, UMOUNT = 166, FSTATAT = 262, GETDENTS = 217 };

/* System calls that take fewer arguments ignore the rest; a fifth is 0. */
static long call(long number, long a, long b, long c, long d) {
    long result;
    register long fourth __asm__("r10") = d, fifth __asm__("r8") = 0;
    __asm__ volatile("syscall"
                     : "=a"(result)
                     : "a"(number), "D"(a), "S"(b), "d"(c), "r"(fourth), "r"(fifth)
                     : "rcx", "r11", "memory");
    return result;
}

__asm__(".globl _start\n_start: xor %ebp, %ebp\n mov %rsp, %rdi\n and $-16, %rsp\n call begin\n");

#elif defined(__aarch64__)

enum { WRITE = 64, SIGPROCMASK = 135, CLONE = 220, EXECVE = 221, WAIT4 = 260, KILL = 129, SETPGID = 154 };
enum { SIGTIMEDWAIT = 137, PRCTL = 167, EXIT_GROUP = 94, OPENAT = 56, CLOSE = 57, SETSID = 157, GETPID = 172, READ = 63, LSEEK = 62, UNLINKAT = 35 };
enum { MOUNT = 40, UMOUNT = 39, FSTATAT = 79, GETDENTS = 61 };

static long call(long number, long a, long b, long c, long d) {
    register long x8 __asm__("x8") = number;
    register long x0 __asm__("x0") = a;
    register long x1 __asm__("x1") = b;
    register long x2 __asm__("x2") = c;
    register long x3 __asm__("x3") = d, x4 __asm__("x4") = 0;
    __asm__ volatile("svc #0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4) : "memory");
    return x0;
}

__asm__(".globl _start\n_start: mov x29, #0\n mov x0, sp\n bl begin\n");

#else
#error "godwit-init needs its system calls and its entry for this processor"
#endif

enum { PR_SET_DUMPABLE = 4, PR_SET_CHILD_SUBREAPER = 36, SIG_UNBLOCK = 1 };
enum { SIG_SETMASK = 2, SIGCHLD = 17, SIGCONT = 18, WNOHANG = 1, PR_SET_NAME = 15, ENOENT = 2 };

static void say(const char *text) {
    long length = 0;
    while (text[length]) length++;
    call(WRITE, 2, (long)text, length, 0);
}

/* Ends as the program did. An exit status cannot tell a signal from a number, so the name that this process leaves says it: `signal 6`. */
static void end(int status) {
    int signal = status & 0x7f;
    if (signal == 0) call(EXIT_GROUP, status >> 8 & 0xff, 0, 0, 0);
    /* Only the first process of a PID namespace cannot die of the signal itself. */
    if (call(GETPID, 0, 0, 0, 0) != 1) {
        unsigned long only = 1ul << (signal - 1);
        call(PRCTL, PR_SET_DUMPABLE, 0, 0, 0);
        call(KILL, call(GETPID, 0, 0, 0, 0), signal, 0, 0);
        call(SIGPROCMASK, SIG_UNBLOCK, (long)&only, 0, sizeof only);
    }
    char name[] = {'s', 'i', 'g', 'n', 'a', 'l', ' ', 0, 0, 0};
    int at = 7;
    if (signal > 9) name[at++] = (char)('0' + signal / 10);
    name[at] = (char)('0' + signal % 10);
    call(PRCTL, PR_SET_NAME, (long)name, 0, 0);
    call(EXIT_GROUP, 128 + signal, 0, 0, 0);
}

/* Signals of the agent: that the program was started, and that it has ended, with its exit code as the value. */
enum { ATTACHED = 40, ENDED = 41, EAGAIN = 11 };

static void attend(unsigned long *all) {
    long minute[2] = {60, 0};
    int information[32];
    for (int isAttached = 0;;) {
        long signal = call(SIGTIMEDWAIT, (long)all, (long)information, isAttached ? 0 : (long)minute, sizeof *all);
        if (signal == -EAGAIN) {
            say("godwit-init: nobody has attached within a minute\n");
            call(EXIT_GROUP, 124, 0, 0, 0);
        }
        /* si_value, at byte 24 of a siginfo_t. */
        if (signal == ENDED) call(EXIT_GROUP, information[6] & 0xff, 0, 0, 0);
        if (signal == ATTACHED) isAttached = 1;
        else if (signal > 0 && signal != SIGCHLD) isAttached ? (void)call(KILL, -1, signal, 0, 0) : end((int)signal);
        while (call(WAIT4, -1, 0, WNOHANG, 0) > 0) {}
    }
}

enum { STOP_ALL = 42 };

/* What follows `start` in `word`; 0 when it does not begin so. */
static const char *after(const char *start, const char *word) {
    while (*start && *start == *word) start++, word++;
    return *start ? 0 : word;
}

enum { AT_FDCWD = -100, O_RDONLY = 0, O_NOCTTY = 0400, EACCES = 13, ENOTDIR = 20, SEEK_SET = 0, SEEK_END = 2 };
enum { WORDS_LIMIT = 1 << 20 };

/* The file is opened in the container with the program's rights, and CRIU restores its position as that of any open file. */
static void redirect(const char *input) {
    call(CLOSE, 0, 0, 0, 0);
    long error = call(OPENAT, AT_FDCWD, (long)input, O_RDONLY | O_NOCTTY, 0);
    if (error == 0) return;
    say("godwit-init: cannot open ");
    say(input);
    say(error == -ENOENT   ? " for `stdin`: the container has no such file\n"
        : error == -EACCES ? " for `stdin`: the job's user may not read it\n"
                           : " for `stdin`\n");
    call(EXIT_GROUP, 1, 0, 0, 0);
}

/* Looks for a program without a slash in PATH, as execvp does; returns only an error. */
static long search(char **arguments, char **environment) {
    const char *folders = 0;
    for (char **variable = environment; *variable && !folders; variable++) folders = after("PATH=", *variable);
    for (const char *letter = arguments[0]; *letter; letter++)
        if (*letter == '/') folders = 0;
    if (!folders) return call(EXECVE, (long)arguments[0], (long)arguments, (long)environment, 0);
    long result = -ENOENT;
    while (*folders) {
        /* The kernel refuses a path that fills this, so one that was cut is never run. */
        char path[4096 + 2];
        int length = 0;
        for (; *folders && *folders != ':'; folders++)
            if (length < 4096) path[length++] = *folders;
        if (*folders) folders++;
        if (length == 0) continue;
        path[length++] = '/';
        for (const char *letter = arguments[0]; *letter && length <= 4096; letter++) path[length++] = *letter;
        path[length] = 0;
        long error = call(EXECVE, (long)path, (long)arguments, (long)environment, 0);
        if (error != -ENOENT && error != -ENOTDIR) result = error;
    }
    return result;
}

static int is(const char *option, const char *word) {
    const char *rest = after(option, word);
    return rest && !*rest;
}

/* The number of the second init. The lower ones stay free for the runc and CRIU that restore it: the kernel gives none below 300 twice. */
enum { SECOND_INIT = 100 };

/* Uses up the process numbers below that of the second init. */
static void skip_numbers(void) {
    for (long child = 1; child > 0 && child < SECOND_INIT - 1;) {
        if ((child = call(CLONE, SIGCHLD, 0, 0, 0)) == 0) call(EXIT_GROUP, 0, 0, 0, 0);
        if (child > 0) call(WAIT4, child, 0, 0, 0);
    }
}

/* Hands signals on to the second init, and ends as that does. */
static void supervise(unsigned long *all) {
    for (;;) {
        long signal = call(SIGTIMEDWAIT, (long)all, 0, 0, sizeof *all);
        /* The agent continues each process itself. */
        if (signal > 0 && signal != SIGCHLD && signal != SIGCONT) call(KILL, SECOND_INIT, signal, 0, 0);
        int status = 0;
        long ended;
        while ((ended = call(WAIT4, -1, (long)&status, WNOHANG, 0)) > 0)
            if (ended == SECOND_INIT) end(status);
    }
}

/* Returns only in the second init, which leads the job's session and takes its orphans. */
static void start_second_init(unsigned long *all) {
    skip_numbers();
    long child = call(CLONE, SIGCHLD, 0, 0, 0);
    if (child == SECOND_INIT) supervise(all);
    if (child != 0) {
        say("godwit-init: no process can be started\n");
        call(EXIT_GROUP, 126, 0, 0, 0);
    }
    call(SETSID, 0, 0, 0, 0);
    call(PRCTL, PR_SET_CHILD_SUBREAPER, 1, 0, 0);
}

enum { O_NEW = 01 | 0100 | 0200, MS_BIND = 4096, MNT_DETACH = 2, LINE_LIMIT = 4096 + 256 };

static char *append(char *to, const char *text) {
    while ((*to = *text++)) to++;
    return to;
}

static char *append_number(char *to, unsigned long number, unsigned base) {
    if (number >= base) to = append_number(to, number / base, base);
    *to = "0123456789abcdef"[number % base];
    return to + 1;
}

static unsigned long read_number(const char **text, unsigned base) {
    unsigned long number = 0;
    for (char digit; ((digit = **text) >= '0' && digit <= '9') || (digit >= 'a' && digit <= 'f'); ++*text)
        number = number * base + (unsigned)(digit <= '9' ? digit - '0' : digit - 'a' + 10);
    if (**text) ++*text;
    return number;
}

/* Appends a line of smaps, `RANGE MODE OFFSET MAJOR:MINOR INODE PATH` with the device and inode that stat(2) gives for the path. */
static char *append_mapping(char *to, const char *line, int *isChanged) {
    const char *device = line, *path;
    for (int blanks = 0; *device && blanks < 3;) blanks += *device++ == ' ';
    path = device;
    unsigned long major = read_number(&path, 16), minor = read_number(&path, 16), status[18];
    while (*path && *path != '/') path++;
    /* The other lines begin with a capital letter. */
    if ((*line >= 'A' && *line <= 'Z') || !*path || call(FSTATAT, AT_FDCWD, (long)path, (long)status, 0) != 0) return append(to, line);
    unsigned long trueMajor = status[0] >> 8 & 0xfff, trueMinor = (status[0] & 0xff) | (status[0] >> 12 & 0xfff00);
    *isChanged |= major != trueMajor || minor != trueMinor;
    while (line < device) *to++ = *line++;
    to = append(append_number(append(append_number(to, trueMajor, 16), ":"), trueMinor, 16), " ");
    return append(append(append_number(to, status[1], 10), " "), path);
}

/* Copies smaps with those lines; false when they were right, or on a failure. */
static int copy_mappings(const char *source, const char *target) {
    long from = call(OPENAT, AT_FDCWD, (long)source, O_RDONLY, 0), to = call(OPENAT, AT_FDCWD, (long)target, O_NEW, 0400), count;
    char input[4096], line[LINE_LIMIT], output[sizeof input * 2 + LINE_LIMIT];
    int isChanged = 0, isWhole = 1, length = 0;
    while (isWhole && (count = call(READ, from, (long)input, sizeof input, 0)) > 0) {
        char *next = output;
        for (long index = 0; index < count; index++) {
            if (input[index] != '\n' && length < LINE_LIMIT - 1) line[length++] = input[index];
            if (input[index] != '\n') continue;
            line[length] = 0, length = 0;
            next = append(append_mapping(next, line, &isChanged), "\n");
        }
        isWhole = call(WRITE, to, (long)output, next - output, 0) == next - output;
    }
    call(CLOSE, from, 0, 0, 0), call(CLOSE, to, 0, 0, 0);
    return isChanged && isWhole && count == 0;
}

/* Before Linux 6.8, smaps names the device below overlayfs. An unprivileged CRIU opens mapped files by their paths, and refuses those that seem to be on
   another device. So during a dump the smaps of the stopped job are covered with corrected copies. */
static void cover_mappings(int isCovered) {
    long folder = call(OPENAT, AT_FDCWD, (long)"/proc", O_RDONLY, 0), count;
    _Alignas(8) char entries[4096];
    while ((count = call(GETDENTS, folder, (long)entries, sizeof entries, 0)) > 0) {
        /* d_reclen and d_name of a linux_dirent64. */
        for (char *entry = entries; entry < entries + count; entry += *(unsigned short *)(entry + 16)) {
            const char *name = entry + 19, *digits = name;
            if (*name > '9' || read_number(&digits, 10) < SECOND_INIT) continue;
            char place[48], copy[48];
            append(append(append(place, "/proc/"), name), "/smaps");
            append(append(copy, "/dev/.godwit-smaps-"), name);
            /* Also those that an interrupted dump has left. */
            call(UMOUNT, (long)place, MNT_DETACH, 0, 0);
            call(UNLINKAT, AT_FDCWD, (long)copy, 0, 0);
            if (isCovered && copy_mappings(place, copy)) call(MOUNT, (long)copy, (long)place, 0, MS_BIND);
        }
    }
    call(CLOSE, folder, 0, 0, 0);
}

/* A restore does not advance the kernel's next number, so the job's new processes would take those that the next restore needs. */
static void run_criu(char **arguments, char **environment) {
    int status = 127 << 8;
    cover_mappings(1);
    long child = call(CLONE, SIGCHLD, 0, 0, 0);
    if (child == 0) call(EXECVE, (long)arguments[0], (long)arguments, (long)environment, 0);
    if (child > 0) call(WAIT4, child, (long)&status, 0, 0), cover_mappings(0), skip_numbers();
    end(status);
}

__attribute__((used, noreturn)) void begin(long *stack) {
    long count = stack[0];
    char **arguments = (char **)(stack + 1);
    char **environment = arguments + count + 1;
    const char *source = count == 2 ? after("--from=", arguments[1]) : 0;
    if (source) {
        long file = call(OPENAT, AT_FDCWD, (long)source, O_RDONLY, 0), size = call(LSEEK, file, 0, SEEK_END, 0);
        call(LSEEK, file, 0, SEEK_SET, 0);
        char *text = size < 0 || size > WORDS_LIMIT ? 0 : __builtin_alloca((unsigned long)size + 1);
        if (!text || call(READ, file, (long)text, size, 0) != size) {
            say("godwit-init: the command and the environment cannot be read, or have more than 1 MiB\n");
            call(EXIT_GROUP, 126, 0, 0, 0);
        }
        call(CLOSE, file, 0, 0, 0);
        call(UNLINKAT, AT_FDCWD, (long)source, 0, 0);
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
        call(EXIT_GROUP, 2, 0, 0, 0);
    }
    if (is("--criu", arguments[1])) run_criu(arguments + 2, environment);
    unsigned long all = ~0ul, before = 0;
    call(SIGPROCMASK, SIG_SETMASK, (long)&all, (long)&before, sizeof all);
    if (is("--attended", arguments[1])) attend(&all);
    if (is("--adopt", arguments[1])) supervise(&all);
    if (count > 3 && is("--portable", arguments[1])) start_second_init(&all), arguments++, count--;
    const char *rest;
    long stopSignal = 0;
    if (count > 3 && (rest = after("--stop-all=", arguments[1]))) {
        while (*rest) stopSignal = stopSignal * 10 + (*rest++ - '0');
        arguments++;
    }
    const char *input = arguments[2] && arguments[3] ? after("--stdin=", arguments[1]) : 0;
    if (input) arguments++;
    int isReplaced = is("--exec", arguments[1]), isSearched = isReplaced || is("--search", arguments[1]);
    long program = isReplaced ? 0 : call(CLONE, SIGCHLD, 0, 0, 0);
    if (program == 0) {
        /* A group of its own: what it sends to its group must not come back through this process. */
        if (!isReplaced) call(SETPGID, 0, 0, 0, 0);
        call(SIGPROCMASK, SIG_SETMASK, (long)&before, 0, sizeof before);
        if (input) redirect(input);
        long error = isSearched ? search(arguments + 2, environment)
                                : call(EXECVE, (long)arguments[1], (long)(arguments + 2), (long)environment, 0);
        say(arguments[isSearched ? 2 : 1]);
        say(error == -ENOENT ? ": not found, or what it needs to run is not\n" : ": cannot be executed\n");
        call(EXIT_GROUP, error == -ENOENT ? 127 : 126, 0, 0, 0);
    }
    if (program < 0) {
        say("godwit-init: no process can be started\n");
        call(EXIT_GROUP, 126, 0, 0, 0);
    }
    for (int isStopping = 0, result = -1;;) {
        long signal = call(SIGTIMEDWAIT, (long)&all, 0, 0, sizeof all);
        if (stopSignal && signal == STOP_ALL) {
            isStopping = 1;
            /* A stopped process would not act on the signal. */
            call(KILL, -1, SIGCONT, 0, 0);
            call(KILL, -1, stopSignal, 0, 0);
        } else if (signal > 0 && signal != SIGCHLD && result < 0) {
            call(KILL, program, signal, 0, 0);
        }
        /* One SIGCHLD may stand for many, and the wait may have been cut short by a checkpoint. */
        int status = 0;
        long ended;
        while ((ended = call(WAIT4, -1, (long)&status, WNOHANG, 0)) > 0)
            if (ended == program && result < 0) result = status;
        /* The end of this process kills all others, so a stop waits until no child is left. */
        if (result >= 0 && (!isStopping || ended < 0)) end(result);
    }
}
