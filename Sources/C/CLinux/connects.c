#define _GNU_SOURCE

#include "CLinux.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

int godwit_intercept_connects(void) {
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_connect, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {.len = sizeof steps / sizeof steps[0], .filter = steps};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) return -1;
    // The second flag changes nothing here, but kernels that cannot let a call go on do not know it and refuse.
    unsigned flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_TSYNC_ESRCH;
    return (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program);
}

int godwit_next_connect(int listener, struct godwit_connect *call, uint8_t *address) {
    struct seccomp_notif notice = {0};
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &notice) != 0) return -1;
    union {
        struct sockaddr_in four;
        struct sockaddr_in6 six;
    } target;
    memset(&target, 0, sizeof target);
    size_t length = (socklen_t)notice.data.args[2];
    if (length > sizeof target) length = sizeof target;
    struct iovec here = {&target, length}, there = {(void *)(uintptr_t)notice.data.args[1], length};
    *call = (struct godwit_connect){.id = notice.id};
    if (process_vm_readv((pid_t)notice.pid, &here, 1, &there, 1, 0) != (ssize_t)length) {
        call->address_length = -1;
    } else if (target.four.sin_family == AF_INET) {
        call->address_length = 4;
        call->port = ntohs(target.four.sin_port);
        memcpy(address, &target.four.sin_addr, 4);
    } else if (target.six.sin6_family == AF_INET6) {
        call->address_length = 16;
        call->port = ntohs(target.six.sin6_port);
        memcpy(address, &target.six.sin6_addr, 16);
    }
    return 0;
}

int godwit_answer_connect(int listener, uint64_t id, int is_allowed) {
    struct seccomp_notif_resp answer = {.id = id};
    if (is_allowed) {
        answer.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
    } else {
        answer.error = -EACCES;
    }
    return ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &answer);
}
