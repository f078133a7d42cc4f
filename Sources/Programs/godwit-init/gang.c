/* Both ends of a connection prove that they hold the secret, without sending it:

     listener: nonce        caller: nonce, purpose, proof        listener: proof

   Each is a 64-bit word. What follows is not encrypted, like the job's own traffic. */

#include "gang.h"

#include "siphash.h"
#include "system.h"
#include "task.h"

#define MEMBERS_FILE "/.godwit/gang/members"

enum { AF_INET = 2, SOCK_STREAM = 1, SOL_SOCKET = 1, SO_REUSEADDR = 2, SO_ERROR = 4, IPPROTO_TCP = 6, TCP_NODELAY = 1 };
enum { MSG_NOSIGNAL = 0x4000 };

/* In milliseconds. The limit leaves a member time to copy its files, or to migrate. */
enum { DIAL_LIMIT = 600000, DIAL_NOTICE = 15000, ANSWER_LIMIT = 10000 };

/* Callers that have not proven themselves yet. They cost no process, and the oldest gives way to a new one. */
enum { PENDING_LIMIT = 256 };

struct gang gang;

struct socket_address {
    unsigned short family, port;
    unsigned char address[4], padding[8];
};

struct greeting {
    unsigned long nonce, purpose, proof;
};

/* `SECRET SECRET OWN COUNT`, then a line `NAME ADDRESS PORT` for each member. */
void read_gang(char **environment) {
    long file = call(openat, AT_FDCWD, MEMBERS_FILE, O_RDONLY);
    gang.members = allocate(MEMBER_LIMIT * sizeof *gang.members);
    if (file == -ENOENT) {
        gang.count = 1;
        gang.members[0].name = variable(environment, "SLURMD_NODENAME") ?: "localhost";
        gang.members[0].address = "127.0.0.1";
        return;
    }
    if (file < 0) fail(OWN_FAILURE, "godwit-init: cannot read " MEMBERS_FILE ": ", error_text(file), "; run as the job's `user`");
    enum { SIZE_LIMIT = 64 * MEMBER_LIMIT };
    const char *text = allocate(SIZE_LIMIT + 1);
    call(read, file, text, SIZE_LIMIT), call(close, file);
    gang.secret[0] = read_number(&text, 16), gang.secret[1] = read_number(&text, 16);
    gang.own = (int)read_number(&text, 10), gang.count = (int)read_number(&text, 10);
    int isWhole = gang.own >= 0 && gang.own < gang.count && gang.count <= MEMBER_LIMIT;
    for (int at = 0; isWhole && at < gang.count; at++) {
        gang.members[at].name = next_part(&text, ' '), gang.members[at].address = next_part(&text, ' ');
        isWhole = (gang.members[at].port = (int)read_number(&text, 10)) > 0;
    }
    if (!isWhole) fail(OWN_FAILURE, "godwit-init: " MEMBERS_FILE " is damaged");
}

int can_read_gang(void) {
    enum { R_OK = 4 };
    return call(faccessat, AT_FDCWD, MEMBERS_FILE, R_OK) == 0;
}

int find_member(const char *host) {
    for (int at = 0; at < gang.count; at++)
        if (is(host, gang.members[at].name) || is(host, gang.members[at].address)) return at;
    return is(host, "localhost") ? gang.own : -1;
}

static unsigned long nonce(void) {
    unsigned long word;
    if (call(getrandom, &word, sizeof word) != sizeof word) fail(OWN_FAILURE, "godwit-init: the kernel gives no random numbers");
    return word;
}

/* Covers the listener's number, so that a proof is of no use at another member. */
static unsigned long proof(int isListener, int member, unsigned long challenge, const struct greeting *greeting) {
    return siphash(gang.secret, (unsigned long[]){isListener, member, challenge, greeting->nonce, greeting->purpose}, 5);
}

static int new_socket(void) {
    int socket = (int)call(socket, AF_INET, SOCK_STREAM | O_CLOEXEC | O_NONBLOCK), on = 1;
    if (socket < 0) fail(OWN_FAILURE, "godwit-init: cannot make a socket: ", error_text(socket));
    call(setsockopt, socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    call(setsockopt, socket, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    return socket;
}

static struct socket_address socket_address(const char *address, int port) {
    struct socket_address result = {.family = AF_INET, .port = __builtin_bswap16(port)};
    for (int at = 0; at < 4; at++) result.address[at] = read_number(&address, 10);
    return result;
}

static long receive_word(int socket, unsigned long *word) {
    if (!await_one(socket, POLLIN, ANSWER_LIMIT)) return -ETIMEDOUT;
    return call(read, socket, word, sizeof *word) == sizeof *word ? 0 : -EKEYREJECTED;
}

static long greet(int socket, int member, enum purpose purpose, long timeout) {
    struct socket_address address = socket_address(gang.members[member].address, gang.members[member].port);
    long error = call(connect, socket, &address, sizeof address);
    if (error && error != -EINPROGRESS) return error;
    if (!await_one(socket, POLLOUT, timeout)) return -ETIMEDOUT;
    int refusal = 0, size = sizeof refusal;
    call(getsockopt, socket, SOL_SOCKET, SO_ERROR, &refusal, &size);
    unsigned long challenge, answer;
    if ((error = -refusal) || (error = receive_word(socket, &challenge))) return error;
    struct greeting greeting = {nonce(), purpose, 0};
    greeting.proof = proof(0, member, challenge, &greeting);
    call(sendto, socket, &greeting, sizeof greeting, MSG_NOSIGNAL);
    if ((error = receive_word(socket, &answer))) return error;
    return answer == proof(1, member, challenge, &greeting) ? 0 : -EKEYREJECTED;
}

/* The time since `start`, but at most what one try can take: a pause of the job must not use up a limit. */
static long elapsed(long start) {
    long time = milliseconds() - start;
    return time < 0 ? 0 : time > ANSWER_LIMIT ? ANSWER_LIMIT : time;
}

int dial(int member, enum purpose purpose) {
    for (long waited = 0, rejections = 0, isNoticed = 0;;) {
        /* A route may be moments from being installed, and TCP would repeat a lost SYN only after a second. */
        long start = milliseconds(), timeout = waited < 8000 ? 50 + waited / 4 : 2000;
        int socket = new_socket();
        long error = greet(socket, member, purpose, timeout);
        if (!error) return socket;
        call(close, socket);
        await(0, 0, timeout / 8);
        waited += elapsed(start);
        /* A single rejection may come from a restore, or from a full listener. */
        int isOver = waited > DIAL_LIMIT || (error == -EKEYREJECTED && ++rejections == 20);
        if (!isOver && (isNoticed || waited < DIAL_NOTICE)) continue;
        say(join("godwit-init: cannot reach ", gang.members[member].name, " at ", gang.members[member].address, ":",
                 decimal(gang.members[member].port), ": ", error_text(error),
                 isOver ? "\n" : "; still trying; check the firewall between the nodes\n"));
        if (isOver) quit(OWN_FAILURE);
        isNoticed = 1;
    }
}

/* The listener's ends of two pipes to the process that waits in `join_gang`. */
struct barrier {
    /* Reaches its end when this member has reached all others. */
    int ready;
    int release;
};

static _Noreturn void answer(int socket, enum purpose purpose, struct barrier barrier, char **environment) {
    char byte = 0;
    if (purpose == RUN) serve_task(socket, environment);
    if (purpose == AWAIT_READY) read_all(barrier.ready, &byte, 1), write_all(socket, &byte, 1);
    /* Only when the caller is done: the program may end at once, and this container with it. */
    if (purpose == RELEASE && read_all(socket, &byte, 1)) write_all(barrier.release, &byte, 1);
    quit(0);
}

static _Noreturn void serve(int listener, struct barrier barrier, char **environment) {
    /* With SIGCHLD ignored, the kernel reaps the children. */
    unsigned long ignored[4] = {1}, standard[4] = {0}, challenges[PENDING_LIMIT];
    call(rt_sigaction, SIGCHLD, ignored, 0, 8);
    struct pollfd files[PENDING_LIMIT + 1];
    for (int at = 0; at <= PENDING_LIMIT; at++) files[at] = (struct pollfd){at < PENDING_LIMIT ? -1 : listener, POLLIN, 0};
    for (int next = 0;;) {
        if (await(files, PENDING_LIMIT + 1, -1) == -EINVAL) fail(OWN_FAILURE, "godwit-init: raise `ulimits.nofile` to 1024");
        for (int at = 0; at < PENDING_LIMIT; at++) {
            if (!files[at].revents) continue;
            int socket = files[at].fd;
            files[at].fd = -1;
            struct greeting greeting;
            if (call(read, socket, &greeting, sizeof greeting) == sizeof greeting
                && greeting.proof == proof(0, gang.own, challenges[at], &greeting)) {
                unsigned long own = proof(1, gang.own, challenges[at], &greeting);
                call(sendto, socket, &own, sizeof own, MSG_NOSIGNAL);
                if (greeting.purpose != PING && call(clone, SIGCHLD) == 0) {
                    for (at = 0; at <= PENDING_LIMIT; at++) call(close, files[at].fd);
                    call(rt_sigaction, SIGCHLD, standard, 0, 8);
                    answer(socket, greeting.purpose, barrier, environment);
                }
            }
            call(close, socket);
        }
        int socket = (int)call(accept4, listener, 0, 0, O_CLOEXEC | O_NONBLOCK);
        if (socket < 0) continue;
        call(close, files[next].fd);
        files[next].fd = socket, challenges[next] = nonce();
        call(sendto, socket, &challenges[next], sizeof *challenges, MSG_NOSIGNAL);
        next = (next + 1) % PENDING_LIMIT;
    }
}

static int open_port(void) {
    int listener = new_socket(), port = gang.members[gang.own].port;
    struct socket_address address = socket_address("0.0.0.0", port);
    long error = call(bind, listener, &address, sizeof address) ?: call(listen, listener, 4 * MEMBER_LIMIT);
    if (error) fail(OWN_FAILURE, "godwit-init: cannot listen on port ", decimal(port), ": ", error_text(error));
    return listener;
}

/* Needs no limit of its own: a member that cannot reach another exits, and the cluster then stops all. */
static void release_others(void) {
    for (enum purpose purpose = AWAIT_READY; purpose <= RELEASE; purpose++) {
        for (int member = 1; member < gang.count; member++) {
            int socket = dial(member, purpose);
            char byte = 0;
            if (!(purpose == RELEASE ? write_all(socket, &byte, 1) : read_all(socket, &byte, 1)))
                fail(OWN_FAILURE, "godwit-init: ", gang.members[member].name, " ended before the job began");
            call(close, socket);
        }
    }
}

void join_gang(char **environment) {
    enum { CLONE_PARENT = 0x8000 };
    read_gang(environment);
    if (gang.count == 1) return;
    block_signals(0);
    int listener = open_port(), ready[2], release[2];
    make_pipe(ready), make_pipe(release);
    /* A child of the init, so that the program has no child that it did not start. */
    long child = call(clone, CLONE_PARENT | SIGCHLD);
    if (child < 0) fail(126, "godwit-init: no process can be started");
    if (child == 0) {
        call(close, ready[1]), call(close, release[0]);
        serve(listener, (struct barrier){ready[0], release[1]}, environment);
    }
    call(close, listener), call(close, release[1]);
    for (int step = 1; step < gang.count; step++) call(close, dial((gang.own + step) % gang.count, PING));
    call(close, ready[1]);
    char byte;
    if (gang.own == 0) release_others();
    else if (!read_all(release[0], &byte, 1)) fail(OWN_FAILURE, "godwit-init: the listener ended before the job began");
}
