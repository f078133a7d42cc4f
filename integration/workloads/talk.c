/* talk serve: sends back what comes to the ports 7000 and 7001, by TCP and UDP, IPv4 and IPv6.
 * talk tcp|udp HOST PORT BYTES OWN-PORT: ends with 0 when so many bytes come back within a second, else with 1.
 * talk beat HOST PORT BYTES OWN-PORT: the same by TCP every 10 ms, with a line for each answer as `ping -D` prints.
 * talk find NAME: prints its addresses. */
#include <netdb.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static char bytes[65536];

static int bound(int family, int kind, int port)
{
    /* Either family has its port at the same place, and zeros for any address. */
    struct sockaddr_in6 any = {.sin6_family = family, .sin6_port = htons(port)};
    int own = socket(family, kind, 0), one = 1;
    setsockopt(own, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    if (bind(own, (struct sockaddr *)&any, sizeof any)) perror("bind"), exit(2);
    return own;
}

static void echo(int in, int kind)
{
    for (;;) {
        struct sockaddr_in6 peer;
        socklen_t size = sizeof peer;
        ssize_t got = recvfrom(in, bytes, sizeof bytes, 0, (struct sockaddr *)&peer, &size);
        if (got <= 0) exit(0);
        if (kind == SOCK_DGRAM) sendto(in, bytes, got, 0, (struct sockaddr *)&peer, size);
        else for (ssize_t done = 0, sent; done < got; done += sent)
            if ((sent = write(in, bytes + done, got - done)) < 0) exit(1);
    }
}

static int serve(void)
{
    signal(SIGCHLD, SIG_IGN);
    int port = fork() ? 7000 : 7001, kind = fork() ? SOCK_STREAM : SOCK_DGRAM, own = bound(AF_INET6, kind, port);
    if (kind == SOCK_DGRAM) echo(own, kind);
    listen(own, 128);
    for (int in; (in = accept(own, NULL, NULL)) >= 0; close(in))
        if (fork() == 0) echo(in, kind);
    return 2;
}

static void give_up(int number) { _exit(1); }

int main(int count, char **words)
{
    if (count < 3) return serve();
    struct addrinfo *found, wish = {.ai_socktype = strcmp(words[1], "udp") ? SOCK_STREAM : SOCK_DGRAM};
    if (getaddrinfo(words[2], words[3], &wish, &found)) return count == 3 ? 0 : 1;
    if (count == 3) {
        for (; found; found = found->ai_next)
            if (!getnameinfo(found->ai_addr, found->ai_addrlen, bytes, sizeof bytes, NULL, 0, NI_NUMERICHOST)) puts(bytes);
        return 0;
    }
    int size = atoi(words[4]), own = bound(found->ai_family, wish.ai_socktype, atoi(words[5]));
    signal(SIGALRM, give_up);
    int beats = !strcmp(words[1], "beat");
    alarm(beats ? 300 : 1);
    if (connect(own, found->ai_addr, found->ai_addrlen)) return 1;
    for (int number = 1; write(own, bytes, size) == size && recv(own, bytes, size, MSG_WAITALL) == size; usleep(10000)) {
        if (!beats) return 0;
        struct timespec now;
        clock_gettime(CLOCK_REALTIME, &now);
        dprintf(1, "[%ld.%09ld] %d bytes from %s: number=%d .\n", now.tv_sec, now.tv_nsec, size, words[2], number++);
    }
    return 1;
}
