/* Preloaded into Dropbear and sftp-server, so that they serve one connection inside any container.

   The agent starts Dropbear as it starts a `job exec` command, with the job's user and privileges. The programs and their libraries are not in the
   image: they are the inherited descriptors below (SSHServerFiles.swift). The agent has authenticated the user already, so every name logs in
   without a password. The job's variables arrive with a prefix, so that LD_PRELOAD and its like do not act on the server.

   The first process stays as a supervisor. It connects Dropbear, which needs a socket, to standard input and output. It also adopts the orphans
   of the connection. They would otherwise go to the container's init, and a checkpoint fails on a process whose terminal is outside of it. */

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <netinet/in.h>
#include <nss.h>
#include <poll.h>
#include <pthread.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/select.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { LOADER = 3, DROPBEAR, SFTP_SERVER, HOST_KEY, FIRST_LIBRARY };
enum { OWN_FAILURE = 255 };
/* In steps of 10 ms: the time to react to the hangup, and the time after which the supervisor gives up. */
enum { GRACE_STEPS = 100, LAST_STEP = 300 };

#define VARIABLE_PREFIX "JOB_"
#define SHELL "/bin/sh"

static pid_t supervisor;
static int descriptor_end, server_socket;
static char **job_variables;
/* The script that sets up the environment of a SIF image, or null. */
static char *launcher;

static _Noreturn void fail(const char *action) {
    dprintf(STDERR_FILENO, "godwit: the ssh server cannot %s: %s\n", action, strerror(errno));
    _exit(OWN_FAILURE);
}

/* --- The user: whatever the image's /etc/passwd says, the process stays who it is ---------------------------------------------------- */

struct passwd *getpwuid(uid_t user) {
    static struct passwd entry;
    static char text[4096];
    struct passwd *found = NULL;
    getpwuid_r(user, &entry, text, sizeof text, &found);
    if (user != getuid()) return found;
    /* Dropbear enters the home folder, and sessions are to start in the job's working directory. */
    entry = (struct passwd){found ? found->pw_name : "job", "", user, getgid(), "", ".", SHELL};
    return &entry;
}

#pragma GCC diagnostic ignored "-Wunused-parameter"
struct passwd *getpwnam(const char *name) { return getpwuid(getuid()); }
void *getspnam(const char *name) { return NULL; }
char *getusershell(void) { return SHELL; }
int initgroups(const char *name, gid_t group) { return 0; }
/* Dropbear looks for the groups `tty` and `utmp`, which the job may be unable to take. */
void *getgrnam(const char *name) { return NULL; }
/* Dropbear gives a new terminal to the user, who has it already. */
int chown(const char *path, uid_t user, gid_t group) { return 0; }

/* Dropbear wants IP addresses for the ends of its connection. */
static int socket_address(long call, int socket, struct sockaddr *address, socklen_t *size) {
    if (socket != STDIN_FILENO) return (int)syscall(call, socket, address, size);
    struct sockaddr_in loopback = {AF_INET, htons(22), {htonl(INADDR_LOOPBACK)}, {0}};
    memcpy(address, &loopback, *size < sizeof loopback ? *size : sizeof loopback);
    *size = sizeof loopback;
    return 0;
}
int getpeername(int socket, __SOCKADDR_ARG address, socklen_t *size) { return socket_address(SYS_getpeername, socket, address.__sockaddr__, size); }
int getsockname(int socket, __SOCKADDR_ARG address, socklen_t *size) { return socket_address(SYS_getsockname, socket, address.__sockaddr__, size); }

/* --- A session ------------------------------------------------------------------------------------------------------------------------- */

/* Dropbear has closed the inherited descriptors by now, so this takes the supervisor's. */
static _Noreturn void run_sftp_server(void) {
    char loader[32], program[32], libraries[2048], *end = libraries;
    sprintf(loader, "/proc/%d/fd/%d", supervisor, LOADER);
    sprintf(program, "/proc/%d/fd/%d", supervisor, SFTP_SERVER);
    for (int file = FIRST_LIBRARY; file < descriptor_end && end < libraries + sizeof libraries - 32; file++)
        end += sprintf(end, "/proc/%d/fd/%d ", supervisor, file);
    execve(loader, (char *[]){"sftp-server", "--preload", libraries, "--argv0", "sftp-server", program, NULL}, (char *[]){NULL});
    fail("start sftp-server");
}

/* Dropbear calls this to start `SHELL` or `SHELL -c COMMAND`. The shell is no login shell here, because /etc/profile resets PATH. */
int execv(const char *path, char *const arguments[]) {
    /* The sticky bit means nothing on a pipe or a terminal, so it can mark the streams of the connection. */
    struct stat status;
    for (int stream = 0; stream < 3; stream++)
        if (fstat(stream, &status) == 0) fchmod(stream, status.st_mode | S_ISVTX);
    char *command = arguments[1] ? arguments[2] : NULL;
    if (command && (!strcmp(command, "/usr/lib/sftp-server") || !strcmp(command, "/usr/libexec/sftp-server"))) run_sftp_server();

    unsetenv("SHELL");
    int has_terminal = getenv("TERM") != NULL;
    for (char **variable = job_variables; *variable; variable++)
        if (!has_terminal || strncmp(*variable, "TERM=", 5)) putenv(*variable);
    char *shell = getenv("SHELL");
    if (!shell || access(shell, X_OK)) shell = access("/bin/bash", X_OK) ? SHELL : "/bin/bash";
    setenv("SHELL", shell, 1);
    char *line[] = {launcher, shell, command ? "-c" : NULL, command, NULL}, **start = launcher ? line : line + 1;
    execve(*start, start, environ);
    dprintf(STDERR_FILENO, "godwit: cannot start %s: %s. Without a shell in the image, only sftp, scp and forwarding work.\n", shell, strerror(errno));
    _exit(127);
}

/* --- Terminals: Dropbear closes one when its command or its input ends, and drops the output that it has not read ---------------------- */

/* POLLIN if a terminal holds output, and POLLHUP if no process can add any. Other files count as terminals that are finished. */
static int terminal_state(int file) {
    unsigned number;
    struct pollfd state = {file, POLLIN, 0};
    return ioctl(file, TIOCGPTN, &number) == 0 && poll(&state, 1, 0) >= 0 ? state.revents : POLLHUP;
}

/* Hides the end of a command until its output has been read. A terminal that is still in use may never be empty, so it gets a limited time. */
pid_t waitpid(pid_t process, int *status, int options) {
    static int steps, has_timer;
    static timer_t timer;
    for (int file = 0; file < FD_SETSIZE && options & WNOHANG; file++) {
        int state = terminal_state(file);
        if (!(state & POLLIN) || (!(state & POLLHUP) && steps++ >= GRACE_STEPS)) continue;
        if (!has_timer) has_timer = !timer_create(CLOCK_MONOTONIC, &(struct sigevent){.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGCHLD}, &timer);
        if (has_timer && !timer_settime(timer, 0, &(struct itimerspec){.it_value = {0, 10000000}}, NULL)) return 0;
    }
    pid_t ended = wait4(process, status, options, NULL);
    if (ended <= 0) steps = 0;
    return ended;
}

/* The end of the input cannot be hidden from Dropbear, so the user is told. */
int close(int file) {
    int error = errno;
    siginfo_t child;
    if (terminal_state(file) != POLLHUP && waitid(P_ALL, 0, &child, WEXITED | WNOHANG | WNOWAIT) == 0)
        dprintf(STDERR_FILENO, "ssh's input has ended, which closes the terminal: the command is stopped and its output is lost. Leave out -tt.\n");
    errno = error;
    return (int)syscall(SYS_close, file);
}

/* --- The supervisor -------------------------------------------------------------------------------------------------------------------- */

static void copy(int from, int to) {
    char bytes[1 << 16];
    for (ssize_t count; (count = read(from, bytes, sizeof bytes)) > 0;)
        for (ssize_t done = 0, written; done < count; done += written)
            if ((written = write(to, bytes + done, (size_t)(count - done))) < 0) return;
}

static void *copy_input(void *unused) {
    copy(STDIN_FILENO, server_socket);
    shutdown(server_socket, SHUT_WR);
    return NULL;
}

static void *copy_output(void *unused) {
    copy(server_socket, STDOUT_FILENO);
    return NULL;
}

static int is_descendant(pid_t process) {
    while (process > 1 && process != supervisor) {
        char text[256] = "";
        sprintf(text, "/proc/%d/stat", process);
        int file = open(text, O_RDONLY);
        ssize_t count = read(file, text, sizeof text - 1);
        close(file);
        text[count > 0 ? count : 0] = 0;
        char *rest = strrchr(text, ')');
        if (!rest || sscanf(rest, ") %*c %d", &process) != 1) return 0;
    }
    return process == supervisor;
}

/* Sends a signal to the descendants that have a stream of the connection open, and returns whether there are any. */
static int signal_attached(int signal) {
    glob_t processes, files;
    int found = 0;
    if (glob("/proc/[0-9]*", GLOB_NOSORT, NULL, &processes)) return 0;
    for (char **folder = processes.gl_pathv; *folder; folder++) {
        pid_t process = (pid_t)strtol(*folder + strlen("/proc/"), NULL, 10);
        char pattern[32];
        sprintf(pattern, "/proc/%d/fd/*", process);
        if (process == supervisor || !is_descendant(process) || glob(pattern, GLOB_NOSORT, NULL, &files)) continue;
        struct stat status;
        for (char **file = files.gl_pathv; *file; file++)
            if (stat(*file, &status) == 0 && status.st_mode & S_ISVTX && (S_ISFIFO(status.st_mode) || S_ISCHR(status.st_mode)))
                found |= kill(process, signal) == 0;
        globfree(&files);
    }
    globfree(&processes);
    return found;
}

/* Ends with the server, or on the agent's SIGHUP. Processes that have detached, as with nohup or tmux, then become part of the job. */
static _Noreturn void supervise(pid_t server, const sigset_t *signals) {
    pthread_t input, output;
    if ((errno = pthread_create(&input, NULL, copy_input, NULL)) || (errno = pthread_create(&output, NULL, copy_output, NULL)))
        fail("start a thread");
    int code = -1, is_hung_up = 0, status;
    while (code < 0) {
        if (sigwaitinfo(signals, NULL) == SIGHUP) is_hung_up = 1, kill(server, SIGKILL);
        for (pid_t ended; (ended = waitpid(-1, &status, WNOHANG)) > 0;)
            if (ended == server) code = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    }
    for (int step = 0; step < LAST_STEP && signal_attached(step < GRACE_STEPS ? 0 : SIGKILL); step++) usleep(10000);
    /* The server's last bytes may still be on their way, but a client that does not read must not hold this process. */
    pthread_timedjoin_np(output, NULL, &(struct timespec){time(NULL) + 2, 0});
    _exit(is_hung_up ? 128 + SIGHUP : code);
}

__attribute__((constructor)) static void begin(int count, char **arguments) {
    /* Other sources would load the image's libraries, which do not fit this C library. */
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    __nss_configure_lookup("hosts", "files dns");
    if (strcmp(arguments[0], "dropbear")) return;

    size_t size = 0;
    while (environ[size]) size++;
    char **next = job_variables = calloc(size + 1, sizeof *next);
    if (!next) fail("allocate memory");
    for (char **variable = environ; *variable; variable++)
        if (!strncmp(*variable, VARIABLE_PREFIX, strlen(VARIABLE_PREFIX))) *next++ = *variable + strlen(VARIABLE_PREFIX);
    launcher = getenv("LAUNCHER");
    supervisor = getpid();
    for (descriptor_end = LOADER; fcntl(descriptor_end, F_SETFD, FD_CLOEXEC) == 0;) descriptor_end++;

    int ends[2];
    sigset_t all, before;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &before);
    if (prctl(PR_SET_CHILD_SUBREAPER, 1) || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends)) fail("create its socket");
    pid_t server = fork();
    if (server < 0) fail("start a process");
    if (server > 0) {
        close(ends[1]);
        server_socket = ends[0];
        supervise(server, &all);
    }
    dup2(ends[1], STDIN_FILENO);
    dup2(ends[1], STDOUT_FILENO);
    close(ends[0]);
    close(ends[1]);
    sigprocmask(SIG_SETMASK, &before, NULL);
}
