// What a user's program can do in its container, for the scenario of isolation. Exit status 1 means that it could not.
//
//   tenant connect ADDRESS PORT   opens a TCP connection, and waits a second at most
//   tenant lookup NAME            prints an address of a name
//   tenant reverse ADDRESS        prints the name of an address
//   tenant read FILE              prints a file
//   tenant write FILE TEXT        writes a file
//   tenant own FILE ID            gives a file to a user, and prints its owner
//   tenant fill MIB [deleted]     writes so much into /fill, at 50 MiB a second, and keeps it open
//   tenant leave MIB              writes so much into /fill, and ends
//   tenant files COUNT            creates so many empty files, 2000 a second, and stays
//   tenant print KIB              prints so much
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static struct sockaddr_in address_of(const char *text, int port) {
    return (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = inet_addr(text)};
}

static int connect_to(const char *host, int port) {
    struct sockaddr_in address = address_of(host, port);
    struct timeval limit = {.tv_sec = 1};
    int stream = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(stream, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    return connect(stream, (struct sockaddr *)&address, sizeof address) != 0;
}

static int lookup(const char *name) {
    struct addrinfo wanted = {.ai_family = AF_INET}, *found;
    if (getaddrinfo(name, NULL, &wanted, &found) != 0) return 1;
    return puts(inet_ntoa(((struct sockaddr_in *)found->ai_addr)->sin_addr)) < 0;
}

static int reverse(const char *host) {
    struct sockaddr_in address = address_of(host, 0);
    char name[256];
    return getnameinfo((struct sockaddr *)&address, sizeof address, name, sizeof name, NULL, 0, 0) != 0 || puts(name) < 0;
}

static int fill(int mebibytes, int is_deleted) {
    static char block[1 << 20];
    int file = open("/fill", O_WRONLY | O_CREAT, 0600);
    if (is_deleted) unlink("/fill");
    memset(block, 'x', sizeof block);
    for (int written = 0; written < mebibytes; written++) {
        if (write(file, block, sizeof block) < 0) return 1;
        usleep(20000);
    }
    return 0;
}

static int create_files(int count) {
    char name[32];
    for (int number = 0; number < count; number++) {
        sprintf(name, "/file-%d", number);
        if (close(creat(name, 0600)) != 0) return 1;
        usleep(500);
    }
    return 0;
}

int main(int count, char **words) {
    if (count < 3) return fputs("see the top of tenant.c\n", stderr), 2;
    const char *verb = words[1], *first = words[2], *second = count > 3 ? words[3] : "";
    if (strcmp(verb, "connect") == 0) return connect_to(first, atoi(second));
    if (strcmp(verb, "lookup") == 0) return lookup(first);
    if (strcmp(verb, "reverse") == 0) return reverse(first);
    if (strcmp(verb, "fill") == 0) return fill(atoi(first), *second) || pause();
    if (strcmp(verb, "leave") == 0) return fill(atoi(first), 0);
    if (strcmp(verb, "files") == 0) return create_files(atoi(first)) || pause();
    if (strcmp(verb, "print") == 0) {
        for (int line = 0; line < atoi(first); line++) printf("%01023d\n", line);
        return 0;
    }
    if (strcmp(verb, "own") == 0) {
        struct stat status;
        if (chown(first, atoi(second), -1) != 0 || stat(first, &status) != 0) return 1;
        return printf("%u\n", status.st_uid) < 0;
    }
    int writes = strcmp(verb, "write") == 0;
    FILE *file = fopen(first, writes ? "w" : "r");
    if (!file) return 1;
    if (writes) return fputs(second, file) < 0 || fclose(file) != 0;
    for (int letter; (letter = fgetc(file)) != EOF;) putchar(letter);
    return 0;
}
