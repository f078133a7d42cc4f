// A stand-in for NVIDIA's CUDA driver. It repeats what NVIDIA documents, and proves nothing about a real one.
//
// A process with a context has a thread that carries out checkpoint calls, so they hang while it is frozen. Until it is
// checkpointed it holds its device file, and a pipe that CRIU cannot dump. Callers reach the thread through a memfd.
//
// It shares $GODWIT_GPU_STAND_IN with libnvidia-ml.c. STEP is init, inspect, lock, checkpoint, restore or unlock.
//
//   calls           gets a line "STEP PID RESULT" for each call that changes a process
//   STEP.hold       while it exists, the call waits, and STEP.held says so
//   STEP.fail       the call fails and changes nothing
//   STEP.crash      the next call ends its caller
//   STEP.ruin       the next call leaves the process in the failed state
//   restore.corrupt the next restore loses the device memory without an error
//   lock.busy       submitted work outlasts the timeout
#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "CCUDA.h"

enum { INVALID_VALUE = 1, NOT_INITIALIZED = 3, INVALID_DEVICE = 101, OPERATING_SYSTEM = 304, ILLEGAL_STATE = 401, NOT_SUPPORTED = 801 };
enum step { NONE, LOCK, CHECKPOINT, RESTORE, UNLOCK };
static const char *const step_names[] = {"", "lock", "checkpoint", "restore", "unlock"};

struct gpu { char uuid[96]; int minor; };
struct control { _Atomic int step, state; int result, is_corrupt; struct gpu gpu; size_t bytes; };

static struct control *own;
static pthread_mutex_t api = PTHREAD_MUTEX_INITIALIZER;
static int is_initialized, device_file = -1, undumpable[2];
// Only the first allocation is real.
static uint32_t *array;
static size_t array_bytes;
static void *host_copy;

// Null in a container.
static const char *folder(void) { return getenv("GODWIT_GPU_STAND_IN"); }

static const char *path(const char *name, const char *suffix) {
    static _Thread_local char text[4096];
    snprintf(text, sizeof text, "%s/%s%s", folder() ? folder() : "/none", name, suffix);
    return text;
}

static int is_set(const char *step, const char *fault) { return access(path(step, fault), F_OK) == 0; }
static int take(const char *step, const char *fault) { return unlink(path(step, fault)) == 0; }

static int faults(const char *step) {
    if (is_set(step, ".hold")) close(creat(path(step, ".held"), 0600));
    while (is_set(step, ".hold")) usleep(5000);
    if (take(step, ".crash")) raise(SIGKILL);
    return is_set(step, ".fail") ? NOT_SUPPORTED : 0;
}

// The GPUs that this process sees; one that does not exist has no UUID.
static struct gpu gpu_at(int ordinal) {
    FILE *file = fopen(path("devices", ""), "re");
    struct gpu gpu = {0};
    for (; gpu.minor < 64; gpu.minor++) {
        char variable[32];
        sprintf(variable, "STAND_IN_GPU_%d", gpu.minor);
        if (!file || fscanf(file, "%95s%*[^\n]", gpu.uuid) != 1) snprintf(gpu.uuid, sizeof gpu.uuid, "%s", getenv(variable) ?: "");
        if (gpu.uuid[0] && ordinal-- == 0) break;
    }
    if (file) fclose(file);
    return gpu;
}

static struct godwit_cuda_uuid uuid_of(struct gpu gpu) {
    struct godwit_cuda_uuid uuid = {0};
    const char *digits = gpu.uuid + 3;
    for (int at = 0; at < 16; at++, digits += 2) sscanf(digits += *digits == '-', "%2hhx", &uuid.bytes[at]);
    return uuid;
}

static int has_uuid(struct gpu gpu, struct godwit_cuda_uuid uuid) { return !memcmp(uuid_of(gpu).bytes, uuid.bytes, 16); }

// Tells the stand-in for NVML what a process holds.
static void publish(int pid, struct control *control) {
    char name[16];
    sprintf(name, "/%d", pid);
    unlink(path(control->gpu.uuid, name));
    FILE *file = control->state == GODWIT_CUDA_CHECKPOINTED ? NULL : fopen(path(control->gpu.uuid, name), "we");
    if (!file) return;
    fprintf(file, "%zu 50", control->bytes);
    fclose(file);
}

// ---- In the process that has a context

static int attach(void) {
    char name[32];
    sprintf(name, "/dev/nvidia%d", own->gpu.minor);
    // Only containers have device files.
    device_file = open(folder() ? "/dev/null" : name, O_RDWR);
    return device_file < 0 || pipe2(undumpable, O_DIRECT) ? OPERATING_SYSTEM : 0;
}

static void *map(size_t bytes) { return mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0); }

static int carry_out(enum step step) {
    int from = step == LOCK ? GODWIT_CUDA_RUNNING : step == RESTORE ? GODWIT_CUDA_CHECKPOINTED : GODWIT_CUDA_LOCKED;
    if (own->state != from) return ILLEGAL_STATE;
    if (step == LOCK) pthread_mutex_lock(&api);
    if (step == UNLOCK) pthread_mutex_unlock(&api);
    if (step == CHECKPOINT) {
        host_copy = memcpy(map(array_bytes), array, array_bytes);
        madvise(array, array_bytes, MADV_DONTNEED);
        close(device_file), close(undumpable[0]), close(undumpable[1]);
    }
    if (step == RESTORE) {
        if (attach()) {
            own->state = GODWIT_CUDA_FAILED;
            return OPERATING_SYSTEM;
        }
        if (!own->is_corrupt) memcpy(array, host_copy, array_bytes);
        munmap(host_copy, array_bytes);
    }
    own->state = step == UNLOCK ? GODWIT_CUDA_RUNNING : step == CHECKPOINT ? GODWIT_CUDA_CHECKPOINTED : GODWIT_CUDA_LOCKED;
    return 0;
}

static void *serve(void *file) {
    // CRIU without root restores the memfd and its mapping apart from each other.
    for (; mmap(own, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED, (intptr_t)file, 0) == own; usleep(20000))
        if (own->step) own->result = carry_out(own->step), own->step = NONE;
    abort();
}

int cuInit(unsigned flags) {
    is_initialized = 1;
    return faults("init");
}

int cuGetErrorName(int code, const char **name) {
    *name = code == NOT_SUPPORTED ? "CUDA_ERROR_NOT_SUPPORTED" : NULL;
    return *name ? 0 : INVALID_VALUE;
}

int cuDeviceGet(int *device, int ordinal) { return gpu_at(*device = ordinal).uuid[0] ? 0 : INVALID_DEVICE; }
int cuDeviceGetUuid_v2(struct godwit_cuda_uuid *uuid, int device) { return *uuid = uuid_of(gpu_at(device)), 0; }
int cuCtxSetCurrent(godwit_cuda_handle context) { return context == (void *)own ? 0 : INVALID_VALUE; }
int cuModuleLoadData(godwit_cuda_handle *module, const void *image) { return *module = (void *)strdup(image), 0; }

int cuModuleGetFunction(godwit_cuda_handle *function, godwit_cuda_handle module, const char *name) {
    return (*function = (void *)strstr((char *)module, name)) ? 0 : INVALID_VALUE;
}

int cuDevicePrimaryCtxRetain(godwit_cuda_handle *context, int device) {
    int file = memfd_create("stand-in-cuda", 0);
    if (!is_initialized || ftruncate(file, 4096)) return NOT_INITIALIZED;
    *context = (void *)(own = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0));
    own->gpu = gpu_at(device);
    pthread_t thread;
    return attach() ?: pthread_create(&thread, NULL, serve, (void *)(intptr_t)file);
}

// That of MPS, or of a cgroup in the file `limits`.
static size_t memory_limit(void) {
    size_t limit = SIZE_MAX, bytes;
    if (sscanf(getenv("CUDA_MPS_PINNED_DEVICE_MEM_LIMIT") ?: "", "0=%zuM", &bytes) == 1) return bytes << 20;
    FILE *limits = fopen(path("limits", ""), "re");
    for (char cgroup[4096]; limits && fscanf(limits, "%*s %4000s %zu", cgroup, &bytes) == 2;) {
        FILE *members = fopen(strcat(cgroup, "/cgroup.procs"), "re");
        for (int pid; members && fscanf(members, "%d", &pid) == 1;)
            if (pid == getpid()) limit = bytes;
        if (members) fclose(members);
    }
    if (limits) fclose(limits);
    return limit;
}

int cuMemAlloc_v2(uint64_t *address, size_t bytes) {
    if (own->bytes + bytes > memory_limit()) return GODWIT_CUDA_OUT_OF_MEMORY;
    if (!array) array = map(array_bytes = bytes);
    *address = (uint64_t)array;
    own->bytes += bytes;
    publish(getpid(), own);
    return 0;
}

int cuMemsetD32_v2(uint64_t address, unsigned value, size_t count) { return memset((void *)address, value, count * 4), 0; }

int cuMemcpyDtoH_v2(void *target, uint64_t source, size_t bytes) {
    pthread_mutex_lock(&api);
    memcpy(target, (void *)source, bytes);
    return pthread_mutex_unlock(&api);
}

// Every kernel adds each element's index to it.
int cuLaunchKernel(
    godwit_cuda_handle function, unsigned grid_x, unsigned grid_y, unsigned grid_z, unsigned block_x, unsigned block_y,
    unsigned block_z, unsigned shared_bytes, godwit_cuda_handle stream, void **parameters, void **extra
) {
    pthread_mutex_lock(&api);
    uint32_t *values = *(uint32_t **)parameters[0];
    for (uint32_t index = 0; index < grid_x * block_x; index++) values[index] += index;
    return pthread_mutex_unlock(&api);
}

// ---- In the caller

static struct control *control_of(int pid) {
    for (int number = 0; is_initialized && number < 64; number++) {
        char link[64], target[64] = {0};
        sprintf(link, "/proc/%d/fd/%d", pid, number);
        if (readlink(link, target, 63) < 0 || !strstr(target, "memfd:stand-in-cuda")) continue;
        int file = open(link, O_RDWR);
        void *control = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
        close(file);
        return control == MAP_FAILED ? NULL : control;
    }
    return NULL;
}

static int call(enum step step, int pid) {
    const char *name = step_names[step];
    int code = faults(name);
    struct control *control = control_of(pid);
    if (!control) return NOT_INITIALIZED;
    if (take(name, ".ruin")) code = OPERATING_SYSTEM, control->state = GODWIT_CUDA_FAILED;
    if (!code) {
        control->is_corrupt = take(name, ".corrupt");
        for (control->step = step; control->step && kill(pid, 0) == 0;) usleep(2000);
        code = control->step ? OPERATING_SYSTEM : control->result;
        publish(pid, control);
    }
    FILE *calls = fopen(path("calls", ""), "ae");
    fprintf(calls, "%s %d %d\n", name, pid, code);
    fclose(calls);
    return code;
}

int cuCheckpointProcessGetRestoreThreadId(int pid, int *thread) { return control_of(*thread = pid) ? 0 : NOT_INITIALIZED; }

// Like the real one, it answers for processes without CUDA too.
int cuCheckpointProcessGetState(int pid, int *state) {
    int code = faults("inspect");
    struct control *control = control_of(pid);
    *state = control ? control->state : GODWIT_CUDA_RUNNING;
    return code;
}

int cuCheckpointProcessLock(int pid, struct godwit_cuda_lock_arguments *arguments) {
    if (!is_set("lock", ".busy")) return call(LOCK, pid);
    if (arguments->timeout_ms) usleep(arguments->timeout_ms * 1000); else pause();
    return GODWIT_CUDA_NOT_READY;
}

int cuCheckpointProcessCheckpoint(int pid, struct godwit_cuda_no_arguments *arguments) { return call(CHECKPOINT, pid); }
int cuCheckpointProcessUnlock(int pid, struct godwit_cuda_no_arguments *arguments) { return call(UNLOCK, pid); }

int cuCheckpointProcessRestore(int pid, struct godwit_cuda_restore_arguments *arguments) {
    struct control *control = control_of(pid);
    if (!control) return NOT_INITIALIZED;
    struct godwit_cuda_uuid wanted = uuid_of(control->gpu);
    int is_listed = arguments->pair_count == 0;
    for (uint32_t at = 0; at < arguments->pair_count; at++)
        if (has_uuid(control->gpu, arguments->pairs[at].old_uuid)) wanted = arguments->pairs[at].new_uuid, is_listed = 1;
    for (int ordinal = 0; is_listed && gpu_at(ordinal).uuid[0]; ordinal++) {
        if (!has_uuid(gpu_at(ordinal), wanted)) continue;
        control->gpu = gpu_at(ordinal);
        return call(RESTORE, pid);
    }
    return INVALID_VALUE;
}
