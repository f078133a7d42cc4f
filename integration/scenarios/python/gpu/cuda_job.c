// Keeps 24 MiB on the stand-in GPU, runs a kernel again and again, and exits with 1 if the result is ever wrong.
//
// `cuda_job` has two such processes, each of which keeps its progress as JSON in /progress-N; the token is new at each start.
// `cuda_job serve` has one, and answers each HTTP request on port 8080 with one more run.
#include "libcuda.c"

#include <netinet/in.h>
#include <sys/random.h>

enum { BYTES = 24 << 20, COUNT = 4096 };

static unsigned token, runs;
static uint64_t address;
static char line[256];

// Returns the length of the new line.
static int run(void) {
    uint32_t values[COUNT];
    cuLaunchKernel(NULL, COUNT, 1, 1, 1, 1, 1, 0, NULL, (void *[]){&address}, NULL);
    cuMemcpyDtoH_v2(values, address, sizeof values);
    if (values[COUNT - 1] != ++runs * (COUNT - 1)) exit(1);
    return sprintf(line, "{\"token\": %10u, \"runs\": %10u, \"gpu\": \"%s\"}", token, runs, own->gpu.uuid);
}

static int answer_requests(void) {
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in port = {.sin_family = AF_INET, .sin_port = htons(8080)};
    if (bind(listener, (struct sockaddr *)&port, sizeof port) || listen(listener, 16)) return 2;
    signal(SIGPIPE, SIG_IGN);
    for (char request[4096];;) {
        int client = accept(listener, NULL, NULL);
        if (read(client, request, sizeof request) > 0)
            dprintf(client, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", run(), line);
        close(client);
    }
}

int main(int count, char **words) {
    getrandom(&token, sizeof token, 0);
    int is_child = count == 1 && fork() == 0;
    godwit_cuda_handle context;
    if (cuInit(0) || cuDevicePrimaryCtxRetain(&context, 0) || cuMemAlloc_v2(&address, BYTES)) return 2;
    cuMemsetD32_v2(address, 0, BYTES / 4);
    if (count > 1) return answer_requests();
    int progress = creat(is_child ? "/progress-1" : "/progress-0", 0644);
    while (pwrite(progress, line, run(), 0) > 0) usleep(50000);
    return 2;
}
