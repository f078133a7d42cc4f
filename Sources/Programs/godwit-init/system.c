#include "system.h"

#include "traced.h"

#if defined(__x86_64__)

long system_call(long number, long a, long b, long c, long d, long e) {
    long result;
    register long fourth __asm__("r10") = d, fifth __asm__("r8") = e, sixth __asm__("r9") = 0;
    __asm__ volatile("syscall"
                     : "=a"(result)
                     : "a"(number), "D"(a), "S"(b), "d"(c), "r"(fourth), "r"(fifth), "r"(sixth)
                     : "rcx", "r11", "memory");
    return result;
}

__asm__(".globl _start\n_start: xor %ebp, %ebp\n mov %rsp, %rdi\n and $-16, %rsp\n call begin\n");

#elif defined(__aarch64__)

long system_call(long number, long a, long b, long c, long d, long e) {
    register long x8 __asm__("x8") = number, x0 __asm__("x0") = a, x1 __asm__("x1") = b, x2 __asm__("x2") = c;
    register long x3 __asm__("x3") = d, x4 __asm__("x4") = e, x5 __asm__("x5") = 0;
    __asm__ volatile("svc #0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4), "r"(x5) : "memory");
    return x0;
}

__asm__(".globl _start\n_start: mov x29, #0\n mov x0, sp\n bl begin\n");

#else
#error "godwit-init needs its system calls and its entry for this processor"
#endif

/* Memory */

void *allocate(long size) {
    static long next, end;
    if (!next) next = end = (call(brk, 0) + 15) & ~15l;
    long start = next;
    next += (size + 15) & ~15l;
    if (next > end && (end = call(brk, next + (1 << 16))) < next) say("godwit-init: out of memory\n"), quit(OWN_FAILURE);
    return (void *)start;
}

/* Copies forwards, so bytes may be moved towards the start of their buffer. */
void *memcpy(void *to, const void *from, unsigned long size) {
    for (unsigned long at = 0; at < size; at++) ((char *)to)[at] = ((const char *)from)[at];
    return to;
}

/* The compiler calls it to initialise structures. */
void *memset(void *to, int byte, unsigned long size) {
    while (size) ((char *)to)[--size] = (char)byte;
    return to;
}

/* Texts */

long length_of(const char *text) {
    long length = 0;
    while (text[length]) length++;
    return length;
}

int count_of(char **words) {
    int count = 0;
    while (words[count]) count++;
    return count;
}

const char *after(const char *start, const char *word) {
    while (*start && *start == *word) start++, word++;
    return *start ? 0 : word;
}

int is(const char *text, const char *word) {
    const char *rest = after(text, word);
    return rest && !*rest;
}

char *append(char *to, const char *text) {
    while ((*to = *text++)) to++;
    return to;
}

char *append_number(char *to, unsigned long number, unsigned base) {
    if (number >= base) to = append_number(to, number / base, base);
    *to = "0123456789abcdef"[number % base];
    return to + 1;
}

unsigned long read_number(const char **text, unsigned base) {
    unsigned long number = 0;
    for (char digit; ((digit = **text) >= '0' && digit <= '9') || (digit >= 'a' && digit <= 'f'); ++*text)
        number = number * base + (unsigned)(digit <= '9' ? digit - '0' : digit - 'a' + 10);
    if (**text) ++*text;
    return number;
}

int whole_number(const char *text) {
    if (!text || !*text || length_of(text) > 9) return -1;
    for (const char *digit = text; *digit; digit++)
        if (*digit < '0' || *digit > '9') return -1;
    return (int)read_number(&text, 10);
}

char *decimal(long number) {
    char *text = allocate(24);
    append_number(text, number, 10);
    return text;
}

char *joined(const char **parts) {
    long size = 1;
    for (const char **part = parts; *part; part++) size += length_of(*part);
    char *text = allocate(size);
    for (char *next = text; *parts; parts++) next = append(next, *parts);
    return text;
}

char *next_part(const char **text, char separator) {
    const char *start = *text, *end = start;
    if (!start || !*start) return 0;
    while (*end && *end != separator) end++;
    *text = *end ? end + 1 : end;
    return memcpy(allocate(end - start + 1), start, end - start);
}

static int position(char **environment, const char *name) {
    int at = 0;
    for (const char *rest; environment[at] && !((rest = after(name, environment[at])) && *rest == '=');) at++;
    return at;
}

const char *variable(char **environment, const char *name) {
    const char *entry = environment[position(environment, name)];
    return entry ? entry + length_of(name) + 1 : 0;
}

char **with_variable(char **environment, const char *name, const char *value) {
    long size = count_of(environment) * sizeof *environment;
    char **copy = memcpy(allocate(size + 2 * sizeof *environment), environment, size);
    copy[position(copy, name)] = join(name, "=", value);
    return copy;
}

/* Files and processes */

void say(const char *text) { write_all(2, text, length_of(text)); }

void quit(int code) {
    end_traced();
    for (;;) call(exit_group, code);
}

const char *error_text(long error) {
    switch (-error) {
    case ENOENT: return "no such file or folder";
    case EACCES: return "permission denied";
    case EROFS: return "read-only file system";
    case EMFILE: return "too many open files";
    case EADDRINUSE: return "the port is in use";
    case ECONNREFUSED: return "connection refused";
    case ETIMEDOUT: return "no answer";
    case ENETUNREACH:
    case EHOSTUNREACH: return "no route";
    case EKEYREJECTED: return "it does not hold the same secret";
    default: return join("errno ", decimal(-error));
    }
}

long milliseconds(void) {
    enum { CLOCK_MONOTONIC = 1 };
    long time[2];
    call(clock_gettime, CLOCK_MONOTONIC, time);
    return time[0] * 1000 + time[1] / 1000000;
}

long await(struct pollfd *files, int count, long timeout) {
    long time[2] = {timeout / 1000, timeout % 1000 * 1000000};
    for (int at = 0; at < count; at++) files[at].revents = 0;
    return call(ppoll, files, count, timeout < 0 ? 0 : time);
}

int await_one(int file, short events, long timeout) { return await(&(struct pollfd){file, events, 0}, 1, timeout) > 0; }

/* An inherited descriptor may be non-blocking. */
static int transfer(long number, int file, const char *bytes, long size) {
    while (size > 0) {
        long count = call_padded(number, file, bytes, size, 0, 0, 0);
        if (count > 0) bytes += count, size -= count;
        else if (count == -EAGAIN) await_one(file, number == __NR_read ? POLLIN : POLLOUT, -1);
        else if (count != -EINTR) return 0;
    }
    return 1;
}

int read_all(int file, void *bytes, long size) { return transfer(__NR_read, file, bytes, size); }

int write_all(int file, const void *bytes, long size) { return transfer(__NR_write, file, bytes, size); }

void make_pipe(int ends[2]) {
    long error = call(pipe2, ends, O_CLOEXEC);
    if (error) fail(OWN_FAILURE, "godwit-init: cannot make a pipe: ", error_text(error));
}

long fork_process(void) {
    long child = call(clone, SIGCHLD);
    if (child < 0) fail(126, "godwit-init: no process can be started; raise `resources.processes`");
    return child;
}

void each_process(void visit(const char *process, int value), int value) {
    long folder = call(openat, AT_FDCWD, "/proc", O_RDONLY), count;
    _Alignas(8) char entries[4096];
    while ((count = call(getdents64, folder, entries, sizeof entries)) > 0) {
        /* d_reclen and d_name of a linux_dirent64. */
        for (char *entry = entries; entry < entries + count; entry += *(unsigned short *)(entry + 16))
            if (whole_number(entry + 19) > 0) visit(entry + 19, value);
    }
    call(close, folder);
}

void block_signals(unsigned long mask) { call(rt_sigprocmask, SIG_SETMASK, &mask, 0, sizeof mask); }

long search(char **arguments, char **environment) {
    const char *folders = variable(environment, "PATH");
    for (const char *letter = arguments[0]; *letter; letter++)
        if (*letter == '/') folders = 0;
    if (!folders) return call(execve, arguments[0], arguments, environment, 0);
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
        long error = call(execve, path, arguments, environment, 0);
        if (error != -ENOENT && error != -ENOTDIR) result = error;
    }
    return result;
}

const char *find_program(const char *name, char **environment, const char *except) {
    enum { X_OK = 1 };
    for (const char *folders = variable(environment, "PATH"), *folder; (folder = next_part(&folders, ':'));) {
        const char *path = join(folder, "/", name);
        if (!is(except, path) && call(faccessat, AT_FDCWD, path, X_OK) == 0) return path;
    }
    return 0;
}

void fail_to_execute(const char *program, long error) {
    if (error == -ENOENT) fail(127, program, ": not found, or what it needs to run is not");
    fail(126, program, ": cannot be executed");
}
