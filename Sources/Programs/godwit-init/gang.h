/* The members of a job on several nodes, and the authenticated connections between them. */
#pragma once

enum { MEMBER_LIMIT = 1024 };

struct gang {
    unsigned long secret[2];
    int own, count;
    struct {
        const char *name, *address;
        int port;
    } *members;
};

/* Valid after `read_gang`. */
extern struct gang gang;

/* Reads the file that the agent has put into the container. Any other job is a gang of one. */
void read_gang(char **environment);
int can_read_gang(void);

/* The member with this name or address; -1 if there is none. */
int find_member(const char *host);

/* What a caller wants of a member. */
enum purpose { PING, AWAIT_READY, RELEASE, RUN };

/* Connects to another member. Tries for some minutes, then exits. */
int dial(int member, enum purpose purpose);

/* Starts this member's listener, and returns when every member has reached every other one. */
void join_gang(char **environment);

/* `ssh HOST COMMAND...` among the members; `arguments` begin with the script's path. */
_Noreturn void run_ssh(char **arguments, char **environment);
