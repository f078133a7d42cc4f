// A web server for the tests of services, with a client and a CPU load beside it.
//
//   web serve                   listens on $PORT. SIGTERM ends it at once, so a request that is still open is lost.
//   web get HOST PORT [PATH]    prints the answer of such a server
//   web check PATH              fails unless the server in this container answers with status 200
//   web measure                 writes the size of $INPUT_FILE_PATH to $TMP_OUTPUT_DIR/result.json
//   web burn THREADS [SECONDS]  computes, until each thread has used so much CPU time
//
// Each answer is one line of JSON with $VERSION, the host name, a token that was drawn at the start, the number of
// answers so far, the size of the request's body, and the client's address as a proxy reports it.
// These parts of a path have an effect:
//
//   /burn/MS  /slow/MS   uses so much CPU time, or waits so long, before it answers
//   /healthz  /livez     status 500 after /unready or /hang, until /ready
//
// After a WebSocket handshake, each line is answered like a request. $MODE is `errors` (500 except for checks), `unready`,
// `crash` (exits at its start), `deaf` (ignores SIGTERM) or `proxied` (expects the PROXY protocol). $START_MS delays the start.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

static atomic_int is_unready, is_hung;
static atomic_long answers;
static unsigned token;

static const char *variable(const char *name) { return getenv(name) ? getenv(name) : ""; }
static int has_mode(const char *mode) { return strcmp(variable("MODE"), mode) == 0; }

static double cpu_seconds(void) {
    struct timespec time;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void *burn(void *seconds) {
    for (double end = cpu_seconds() + *(double *)seconds; cpu_seconds() < end;)
        for (volatile int step = 0; step < 20000; step++) {}
    return NULL;
}

static int number_after(const char *path, const char *word) {
    const char *found = strstr(path, word);
    return found ? atoi(found + strlen(word)) : 0;
}

static void describe(char *body, size_t size, const char *client, long bytes) {
    char host[64] = "";
    gethostname(host, sizeof host - 1);
    snprintf(body, size, "{\"version\":\"%s\",\"host\":\"%s\",\"token\":\"%x\",\"count\":%ld,\"client\":\"%s\",\"bytes\":%ld}\n",
             variable("VERSION"), host, token, ++answers, client, bytes);
}

// Carries out what a path asks for, and returns the status.
static int perform(const char *path) {
    if (strstr(path, "/healthz")) return is_unready ? 500 : 200;
    if (strstr(path, "/livez")) return is_hung ? 500 : 200;
    if (strstr(path, "/unready")) is_unready = 1;
    if (strstr(path, "/hang")) is_hung = 1;
    if (strstr(path, "/ready")) is_unready = is_hung = 0;
    burn(&(double){number_after(path, "/burn/") / 1e3});
    if (number_after(path, "/slow/") >= 5000) dprintf(STDOUT_FILENO, "%s begins\n", path);
    usleep(number_after(path, "/slow/") * 1000);
    return has_mode("errors") ? 500 : 200;
}

static void *converse(void *connection) {
    int peer = (int)(long)connection, is_upgraded = 0;
    long length = 0;
    FILE *input = fdopen(peer, "r");
    char line[1024], path[256] = "", client[64] = "", body[512];
    setsockopt(peer, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    // Version 2 of the PROXY protocol: 16 bytes that end with the length of the addresses, the client's first.
    unsigned char head[16 + 256];
    if (has_mode("proxied") && fread(head, 16, 1, input) == 1 && fread(head + 16, head[15], 1, input) == 1)
        inet_ntop(head[13] >> 4 == 2 ? AF_INET6 : AF_INET, head + 16, client, sizeof client);
    while (fgets(line, sizeof line, input)) {
        if (!*path && sscanf(line, "%*s %255s HTTP", path) == 1) continue;
        if (strncasecmp(line, "x-forwarded-for:", 16) == 0) sscanf(line + 16, "%63s", client);
        if (strncasecmp(line, "content-length:", 15) == 0) length = atol(line + 15);
        if (strncasecmp(line, "upgrade:", 8) == 0) is_upgraded = 1;
        if (strcmp(line, "\r\n") != 0) continue;
        if (is_upgraded) break;
        long bytes = 0;
        while (bytes < length && getc_unlocked(input) != EOF) bytes++;
        int status = perform(path);
        describe(body, sizeof body, client, bytes);
        dprintf(peer, "HTTP/1.1 %d Done\r\nContent-Type: application/json\r\nContent-Length: %zu\r\n\r\n%s", status,
                strlen(body), body);
        *path = length = 0;
    }
    // The answer to the sample key of RFC 6455.
    if (is_upgraded)
        dprintf(peer, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                      "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n");
    while (is_upgraded && fgets(line, sizeof line, input)) {
        describe(body, sizeof body, client, 0);
        dprintf(peer, "%s", body);
    }
    fclose(input);
    return NULL;
}

static int serve(void) {
    printf("version %s starts\n", variable("VERSION"));
    fflush(stdout);
    if (has_mode("crash")) return 3;
    if (has_mode("deaf")) signal(SIGTERM, SIG_IGN);
    signal(SIGPIPE, SIG_IGN);
    is_unready = has_mode("unready");
    if (getrandom(&token, sizeof token, 0) < 0) return perror("getrandom"), 1;
    usleep(atoi(variable("START_MS")) * 1000);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(atoi(variable("PORT")))};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 512)) return perror("listen"), 1;
    for (;;) {
        pthread_t thread;
        long peer = accept(listener, NULL, NULL);
        if (peer >= 0 && pthread_create(&thread, NULL, converse, (void *)peer) == 0) pthread_detach(thread);
    }
}

static int get(const char *host, const char *port, const char *path, int is_checking) {
    struct addrinfo *found, hints = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM};
    int error = getaddrinfo(host, port, &hints, &found), peer = socket(AF_INET, SOCK_STREAM, 0);
    if (error) return fprintf(stderr, "%s: %s\n", host, gai_strerror(error)), 1;
    if (connect(peer, found->ai_addr, found->ai_addrlen)) return perror(host), 1;
    dprintf(peer, "GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", path, host);
    char line[512];
    int status = 0;
    for (FILE *input = fdopen(peer, "r"); fgets(line, sizeof line, input);) {
        sscanf(line, "HTTP/1.1 %d", &status);
        if (*line == '{') return fputs(line, stdout) < 0 || (status != 200 && is_checking);
    }
    return 1;
}

static int measure(void) {
    struct stat input;
    if (stat(variable("INPUT_FILE_PATH"), &input) || chdir(variable("TMP_OUTPUT_DIR"))) return perror("measure"), 1;
    FILE *result = fopen("result.json", "w");
    return !result || fprintf(result, "{\"bytes\":%ld}\n", (long)input.st_size) < 0 || fclose(result);
}

int main(int count, char **words) {
    if (count == 2 && strcmp(words[1], "measure") == 0) return measure();
    if (count == 2 && strcmp(words[1], "serve") == 0) return serve();
    if (count >= 4 && strcmp(words[1], "get") == 0) return get(words[2], words[3], count > 4 ? words[4] : "/", 0);
    if (count == 3 && strcmp(words[1], "check") == 0) return get("127.0.0.1", variable("PORT"), words[2], 1);
    if (count < 3 || strcmp(words[1], "burn") != 0) return fputs("see the top of web.c\n", stderr), 2;
    double seconds = count > 3 ? atof(words[3]) : 1e9;
    pthread_t thread;
    for (int started = 1; started < atoi(words[2]); started++) pthread_create(&thread, NULL, burn, &seconds);
    burn(&seconds);
    return 0;
}
