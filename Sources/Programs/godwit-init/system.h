/* System calls, and the few functions of a C library that godwit-init needs. */
#pragma once

#include <asm/errno.h>
#include <asm/unistd.h>
#include <linux/fcntl.h>

enum { SIGHUP = 1, SIGINT, SIGQUIT, SIGKILL = 9, SIGUSR1, SIGUSR2 = 12, SIGTERM = 15, SIGCHLD = 17, SIGCONT };
enum { SIG_BLOCK, SIG_UNBLOCK, SIG_SETMASK };
enum { WNOHANG = 1, SEEK_SET = 0, SEEK_END = 2, POLLIN = 1, POLLOUT = 4 };

/* The exit code for a failure of godwit-init itself. */
enum { OWN_FAILURE = 125 };

struct pollfd {
    int fd;
    short events, revents;
};

/* Returns a negative errno on failure. Arguments that are left out are 0. */
#define call(name, ...) call_padded(__NR_##name, __VA_ARGS__, 0, 0, 0, 0, 0)
#define call_padded(number, a, b, c, d, e, ...) system_call(number, (long)(a), (long)(b), (long)(c), (long)(d), (long)(e))
long system_call(long number, long a, long b, long c, long d, long e);

/* A list of texts that ends with a null pointer. */
#define list(...) ((const char *[]){__VA_ARGS__, 0})

/* Memory is zeroed, and never freed. */
void *allocate(long size);
void *memcpy(void *to, const void *from, unsigned long size);

long length_of(const char *text);
int count_of(char **words);
/* What follows `start` in `word`; 0 when it does not begin so. */
const char *after(const char *start, const char *word);
int is(const char *text, const char *word);
char *append(char *to, const char *text);
char *append_number(char *to, unsigned long number, unsigned base);
/* Also skips the character that ends the number. */
unsigned long read_number(const char **text, unsigned base);
/* -1 unless the text is 1 to 9 decimal digits. */
int whole_number(const char *text);
char *decimal(long number);
char *joined(const char **parts);
#define join(...) joined(list(__VA_ARGS__))
/* A copy of the text up to a separator; advances past it. Returns 0 at the end. */
char *next_part(const char **text, char separator);

const char *variable(char **environment, const char *name);
/* A copy of the environment in which the variable has this value. */
char **with_variable(char **environment, const char *name, const char *value);

void say(const char *text);
_Noreturn void quit(int code);
/* Prints the texts as one line on standard error, and exits. */
#define fail(code, ...) (say(join(__VA_ARGS__, "\n")), quit(code))
/* The meaning of a negative errno. */
const char *error_text(long error);

long milliseconds(void);
/* poll(2); a negative timeout is none. A checkpoint can end it early, with no event set. */
long await(struct pollfd *files, int count, long timeout);
int await_one(int file, short events, long timeout);
int read_all(int file, void *bytes, long size);
int write_all(int file, const void *bytes, long size);
void make_pipe(int ends[2]);
/* fork(2); exits on failure. */
long fork_process(void);
/* Calls `visit` with the number of each process in /proc. */
void each_process(void visit(const char *process, int value), int value);
void block_signals(unsigned long mask);
#define signal_bit(signal) (1ul << ((signal) - 1))

/* Looks for a program without a slash in PATH, as execvp does; returns only an error. */
long search(char **arguments, char **environment);
/* The first executable of this name in PATH, other than `except`; 0 if there is none. */
const char *find_program(const char *name, char **environment, const char *except);
/* Exits as a shell does when it cannot execute a program. */
_Noreturn void fail_to_execute(const char *program, long error);
