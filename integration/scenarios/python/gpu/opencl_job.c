// `opencl_job SEED ROUNDS` steps random number generators on the first OpenCL device, and prints their sum.
// It prints `working` after the first round. With 0 rounds it never ends.
#define CL_TARGET_OPENCL_VERSION 120
#include <CL/cl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { count = 65536 };

static const char *source =
    "kernel void step_all(global uint *states) {"
    "    uint state = states[get_global_id(0)];"
    "    for (int i = 0; i < 200; i++) state = state * 1664525u + 1013904223u;"
    "    states[get_global_id(0)] = state;"
    "}";

static void check(cl_int status, const char *step) {
    if (status == CL_SUCCESS) return;
    fprintf(stderr, "%s failed with %d\n", step, status);
    exit(1);
}

static char **arguments;

static void start_again(int signal) {
    (void)signal;
    execv(arguments[0], arguments);
    _exit(1);
}

// PoCL 6's writer thread can store a time stamp on the stack of a set-up call that has already returned.
static void on_crash(void (*handler)(int)) {
    static const int crashes[] = {SIGSEGV, SIGBUS, SIGILL, SIGABRT};
    struct sigaction action = {.sa_handler = handler, .sa_flags = SA_NODEFER};
    for (size_t i = 0; i < sizeof crashes / sizeof *crashes; i++) sigaction(crashes[i], &action, NULL);
}

int main(int argc, char **argv) {
    if (argc != 3) return 2;
    arguments = argv;
    on_crash(start_again);
    setvbuf(stdout, NULL, _IOLBF, 0);
    static cl_uint states[count];
    for (cl_uint i = 0; i < count; i++) states[i] = (cl_uint)atoi(argv[1]) + i;
    int rounds = atoi(argv[2]);

    cl_int status;
    cl_platform_id platform;
    cl_device_id device;
    check(clGetPlatformIDs(1, &platform, NULL), "clGetPlatformIDs");
    check(clGetDeviceIDs(platform, CL_DEVICE_TYPE_ALL, 1, &device, NULL), "clGetDeviceIDs");
    cl_context context = clCreateContext(NULL, 1, &device, NULL, NULL, &status);
    check(status, "clCreateContext");
    cl_command_queue queue = clCreateCommandQueue(context, device, 0, &status);
    check(status, "clCreateCommandQueue");
    cl_program program = clCreateProgramWithSource(context, 1, &source, NULL, &status);
    check(status, "clCreateProgramWithSource");
    check(clBuildProgram(program, 1, &device, "", NULL, NULL), "clBuildProgram");
    cl_kernel kernel = clCreateKernel(program, "step_all", &status);
    check(status, "clCreateKernel");
    cl_mem buffer = clCreateBuffer(context, CL_MEM_READ_WRITE, sizeof states, NULL, &status);
    check(status, "clCreateBuffer");
    check(clSetKernelArg(kernel, 0, sizeof buffer, &buffer), "clSetKernelArg");

    // Each round sends the states there and back, as a program does with the frames of a video.
    size_t size = count;
    for (long round = 0; rounds == 0 || round < rounds; round++) {
        check(clEnqueueWriteBuffer(queue, buffer, CL_TRUE, 0, sizeof states, states, 0, NULL, NULL), "the write");
        check(clEnqueueNDRangeKernel(queue, kernel, 1, NULL, &size, NULL, 0, NULL, NULL), "the kernel");
        check(clEnqueueReadBuffer(queue, buffer, CL_TRUE, 0, sizeof states, states, 0, NULL, NULL), "the read");
        if (round > 0) continue;
        on_crash(SIG_DFL);
        puts("working");
    }
    cl_uint sum = 0;
    for (int i = 0; i < count; i++) sum += states[i] >> 16;
    printf("sum %u\n", sum);
    return 0;
}
