// An MPI program whose result depends on every message: ring-checksum FOLDER STEPS PAUSE_MICROSECONDS.
//
// In each step the ranks pass a block round a ring and reduce a checksum. Rank 0 appends "TOKEN STEP CHECKSUM TIME" to
// FOLDER/trace; the token exists only in memory. The program ends early when FOLDER/finish exists. While
// FOLDER/obstruct-RANK exists, that rank holds a socket which CRIU cannot dump.

#include <mpi.h>
#include <netinet/in.h>
#include <netinet/udp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { WORDS = 4096 };

static const char *folder;
static int pause_microseconds;

static const char *path(const char *name) {
    static char text[4096];
    snprintf(text, sizeof text, "%s/%s", folder, name);
    return text;
}

// The monotonic clock would not count the time between a dump and its restore.
static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_REALTIME, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

// MPI_Waitall would spin.
static void await(int count, MPI_Request *requests) {
    for (int tries = 1, done = 0; !done; tries++) {
        MPI_Testall(count, requests, &done, MPI_STATUSES_IGNORE);
        if (!done && tries % 4 == 0) usleep(pause_microseconds / 8);
    }
}

static void obstruct_if_asked(int rank) {
    static int corked = -1;
    char name[32];
    snprintf(name, sizeof name, "obstruct-%d", rank);
    int is_asked = access(path(name), F_OK) == 0;
    if (is_asked && corked < 0) {
        corked = socket(AF_INET, SOCK_DGRAM, 0);
        setsockopt(corked, IPPROTO_UDP, UDP_CORK, &is_asked, sizeof is_asked);
    } else if (!is_asked && corked >= 0) {
        close(corked);
        corked = -1;
    }
}

static uint64_t digest(const uint64_t *words, int count) {
    uint64_t sum = 0;
    for (int i = 0; i < count; i++) sum = (sum ^ (sum >> 29) ^ words[i]) * 0x100000001b3;
    return sum;
}

int main(int count, char **arguments) {
    if (count != 4) return 2;
    folder = arguments[1];
    pause_microseconds = atoi(arguments[3]);
    int rank, size;
    MPI_Init(NULL, NULL);
    MPI_Comm_rank(MPI_COMM_WORLD, &rank);
    MPI_Comm_size(MPI_COMM_WORLD, &size);
    static uint64_t out[WORDS], in[WORDS];
    // The checksum, and whether to end.
    uint64_t all[2] = {0, 0};
    double token = now();
    for (uint64_t step = 1; step <= strtoull(arguments[2], NULL, 10) && !all[1]; step++) {
        obstruct_if_asked(rank);
        out[0] = step;
        for (int i = 1; i < WORDS - 1; i++) out[i] = in[i] * 6364136223846793005 + all[0] + rank * i;
        out[WORDS - 1] = digest(out, WORDS - 1);
        MPI_Request requests[2];
        MPI_Irecv(in, WORDS, MPI_UINT64_T, (rank + size - 1) % size, 0, MPI_COMM_WORLD, &requests[0]);
        MPI_Isend(out, WORDS, MPI_UINT64_T, (rank + 1) % size, 0, MPI_COMM_WORLD, &requests[1]);
        // Here, so that most dumps find messages under way.
        usleep(pause_microseconds);
        await(2, requests);
        if (in[0] != step || in[WORDS - 1] != digest(in, WORDS - 1)) {
            fprintf(stderr, "rank %d received a wrong block in step %lu\n", rank, step);
            MPI_Abort(MPI_COMM_WORLD, 3);
        }
        uint64_t own[2] = {in[WORDS - 1], access(path("finish"), F_OK) == 0};
        MPI_Iallreduce(own, all, 2, MPI_UINT64_T, MPI_SUM, MPI_COMM_WORLD, requests);
        await(1, requests);
        if (rank > 0) continue;
        FILE *trace = fopen(path("trace"), "a");
        if (!trace) MPI_Abort(MPI_COMM_WORLD, 4);
        fprintf(trace, "%f %lu %016lx %f\n", token, step, all[0], now());
        fclose(trace);
    }
    return MPI_Finalize();
}
