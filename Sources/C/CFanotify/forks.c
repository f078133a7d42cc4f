#define _GNU_SOURCE
#include "CFanotify.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/cn_proc.h>
#include <linux/connector.h>
#include <linux/filter.h>
#include <linux/netlink.h>
#include <sched.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

enum { BODY = NLMSG_HDRLEN + sizeof(struct cn_msg), FORK = 1, BUFFER_BYTES = 4 << 20 };

/* The kernel reports the IDs of the initial PID namespace, and only to the initial user namespace. */
static bool is_in_initial_namespaces(void) {
    struct stat processes, users;
    return stat("/proc/self/ns/pid", &processes) == 0 && processes.st_ino == 0xEFFFFFFC &&
           stat("/proc/self/ns/user", &users) == 0 && users.st_ino == 0xEFFFFFFD;
}

/* The process connector exists only in the initial network namespace. Process 2, kthreadd, is always in it. */
static int open_connector(void) {
    int own = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
    int initial = open("/proc/2/ns/net", O_RDONLY | O_CLOEXEC);
    bool has_entered = own >= 0 && initial >= 0 && setns(initial, CLONE_NEWNET) == 0;
    int result = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_CONNECTOR);
    if (has_entered && setns(own, CLONE_NEWNET) < 0) abort();
    close(own);
    close(initial);
    return result;
}

int godwit_watch_forks(void) {
    errno = ENOTSUP;
    int connector = is_in_initial_namespaces() ? open_connector() : -1;
    if (connector < 0) return -1;
    struct sock_filter only_forks[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, BODY + offsetof(struct proc_event, what)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, htonl(FORK), 0, 1),
        BPF_STMT(BPF_RET | BPF_K, UINT32_MAX),
        BPF_STMT(BPF_RET | BPF_K, 0),
    };
    struct sock_fprog filter = {sizeof only_forks / sizeof *only_forks, only_forks};
    struct sockaddr_nl address = {.nl_family = AF_NETLINK, .nl_groups = CN_IDX_PROC};
    uint32_t operation = PROC_CN_MCAST_LISTEN;
    char request[BODY + sizeof operation];
    memcpy(request, &(struct nlmsghdr){.nlmsg_len = sizeof request, .nlmsg_type = NLMSG_DONE}, NLMSG_HDRLEN);
    struct cn_msg message = {.id = {CN_IDX_PROC, CN_VAL_PROC}, .len = sizeof operation};
    memcpy(request + NLMSG_HDRLEN, &message, sizeof message);
    memcpy(request + BODY, &operation, sizeof operation);
    int size = BUFFER_BYTES;
    if (setsockopt(connector, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) == 0 &&
        setsockopt(connector, SOL_SOCKET, SO_RCVBUFFORCE, &size, sizeof size) == 0 &&
        bind(connector, (struct sockaddr *)&address, sizeof address) == 0 &&
        send(connector, request, sizeof request, 0) == sizeof request) {
        return connector;
    }
    close(connector);
    return -1;
}

int godwit_read_fork(int socket, int *parent, int *child) {
    char message[BODY + sizeof(struct proc_event)] = {0};
    if (recv(socket, message, sizeof message, 0) < 0) return -1;
    struct proc_event event;
    memcpy(&event, message + BODY, sizeof event);
    *child = event.event_data.fork.child_pid;
    /* A new thread belongs to its process, although the kernel names the parent of that process. */
    bool is_thread = *child != event.event_data.fork.child_tgid;
    *parent = is_thread ? event.event_data.fork.child_tgid : event.event_data.fork.parent_tgid;
    return 0;
}
