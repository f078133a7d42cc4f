// The part of NVIDIA's CUDA driver API that Godwit calls; the library is opened at run time.
// `godwit_NAME` is the type of the symbol NAME. integration/stages/gpu compares all of this with NVIDIA's cuda.h.

#ifndef GODWIT_CCUDA_H
#define GODWIT_CCUDA_H

#include <stddef.h>
#include <stdint.h>

/// CUuuid.
struct godwit_cuda_uuid {
    uint8_t bytes[16];
};

/// CUcheckpointGpuPair.
struct godwit_cuda_pair {
    struct godwit_cuda_uuid old_uuid;
    struct godwit_cuda_uuid new_uuid;
};

/// CUcheckpointLockArgs; a timeout of 0 waits for ever.
struct godwit_cuda_lock_arguments {
    uint32_t timeout_ms;
    uint32_t padding;
    uint64_t reserved[7];
};

/// CUcheckpointRestoreArgs.
struct godwit_cuda_restore_arguments {
    struct godwit_cuda_pair *pairs;
    uint32_t pair_count;
    uint32_t padding;
    uint64_t reserved[6];
};

/// CUcheckpointCheckpointArgs and CUcheckpointUnlockArgs, which are left at zero.
struct godwit_cuda_no_arguments {
    uint64_t reserved[8];
};

// CUresult
enum { GODWIT_CUDA_OUT_OF_MEMORY = 2, GODWIT_CUDA_NOT_READY = 600 };

// CUprocessState
enum { GODWIT_CUDA_RUNNING = 0, GODWIT_CUDA_LOCKED = 1, GODWIT_CUDA_CHECKPOINTED = 2, GODWIT_CUDA_FAILED = 3 };

typedef int (*godwit_cuInit)(unsigned flags);
typedef int (*godwit_cuGetErrorName)(int code, const char **name);

// Checkpoints

typedef int (*godwit_cuCheckpointProcessGetRestoreThreadId)(int pid, int *thread);
typedef int (*godwit_cuCheckpointProcessGetState)(int pid, int *state);
typedef int (*godwit_cuCheckpointProcessLock)(int pid, struct godwit_cuda_lock_arguments *arguments);
typedef int (*godwit_cuCheckpointProcessCheckpoint)(int pid, struct godwit_cuda_no_arguments *arguments);
typedef int (*godwit_cuCheckpointProcessRestore)(int pid, struct godwit_cuda_restore_arguments *arguments);
typedef int (*godwit_cuCheckpointProcessUnlock)(int pid, struct godwit_cuda_no_arguments *arguments);

// The kernel of `godwitd doctor --gpu-test`

/// CUcontext, CUmodule, CUfunction or CUstream.
typedef struct godwit_cuda_object *godwit_cuda_handle;

typedef int (*godwit_cuDeviceGet)(int *device, int ordinal);
typedef int (*godwit_cuDeviceGetUuid_v2)(struct godwit_cuda_uuid *uuid, int device);
typedef int (*godwit_cuDevicePrimaryCtxRetain)(godwit_cuda_handle *context, int device);
typedef int (*godwit_cuCtxSetCurrent)(godwit_cuda_handle context);
typedef int (*godwit_cuModuleLoadData)(godwit_cuda_handle *module, const void *image);
typedef int (*godwit_cuModuleGetFunction)(godwit_cuda_handle *function, godwit_cuda_handle module, const char *name);
typedef int (*godwit_cuMemAlloc_v2)(uint64_t *address, size_t bytes);
typedef int (*godwit_cuMemsetD32_v2)(uint64_t address, unsigned value, size_t count);
typedef int (*godwit_cuMemcpyDtoH_v2)(void *target, uint64_t source, size_t bytes);
typedef int (*godwit_cuLaunchKernel)(
    godwit_cuda_handle function, unsigned grid_x, unsigned grid_y, unsigned grid_z, unsigned block_x, unsigned block_y,
    unsigned block_z, unsigned shared_bytes, godwit_cuda_handle stream, void **parameters, void **extra
);

#endif
