// Compares CNVML.h and CCUDA.h with NVIDIA's headers. declarations.py appends an assertion for each constant, and for each call in the sources.
#define NVML_NO_UNVERSIONED_FUNC_DEFS
#include <cuda.h>
#include <nvml.h>

#include "CCUDA.h"
#include "CNVML.h"

// Whether two types are passed in the same way.
template <class A, class B> constexpr bool same = __is_integral(A) && (__is_integral(B) || __is_enum(B)) && sizeof(A) == sizeof(B);
template <class A, class B> constexpr bool same<A *, B *> = same<A, B>;
template <class R, class... A, class S, class... B> constexpr bool same<R(A...), S(B...)> = same<R, S> && (same<A, B> && ...);
template <> constexpr bool same<godwit_nvml_device, nvmlDevice_t> = true;
template <> constexpr bool same<godwit_nvml_event_set, nvmlEventSet_t> = true;
template <> constexpr bool same<uint64_t, nvmlValue_t> = sizeof(nvmlValue_t) == sizeof(uint64_t);

#define FIELD(ours, theirs) \
    static_assert(offsetof(A, ours) == offsetof(B, theirs) && same<decltype(A::ours), decltype(B::theirs)>, #ours);
#define STRUCTURE(ours, theirs, fields) \
    namespace check_##ours { using A = godwit_nvml_##ours; using B = theirs; fields } \
    template <> constexpr bool same<godwit_nvml_##ours, theirs> = sizeof(godwit_nvml_##ours) == sizeof(theirs);

STRUCTURE(utilization, nvmlUtilization_t, FIELD(gpu, gpu) FIELD(memory, memory))
STRUCTURE(memory, nvmlMemory_t, FIELD(total, total) FIELD(free, free) FIELD(used, used))
STRUCTURE(memory_v2, nvmlMemory_v2_t,
    FIELD(version, version) FIELD(total, total) FIELD(reserved, reserved) FIELD(free, free) FIELD(used, used))
STRUCTURE(temperature, nvmlTemperature_t, FIELD(version, version) FIELD(sensor, sensorType) FIELD(temperature, temperature))
STRUCTURE(process, nvmlProcessInfo_v2_t,
    FIELD(pid, pid) FIELD(used_memory, usedGpuMemory) FIELD(gpu_instance, gpuInstanceId) FIELD(compute_instance, computeInstanceId))
STRUCTURE(process_utilization, nvmlProcessUtilizationSample_t,
    FIELD(pid, pid) FIELD(time, timeStamp) FIELD(compute, smUtil) FIELD(memory, memUtil) FIELD(encoder, encUtil) FIELD(decoder, decUtil))
STRUCTURE(event, nvmlEventData_t,
    FIELD(device, device) FIELD(type, eventType) FIELD(data, eventData) FIELD(gpu_instance, gpuInstanceId)
    FIELD(compute_instance, computeInstanceId))
STRUCTURE(field, nvmlFieldValue_t,
    FIELD(id, fieldId) FIELD(scope, scopeId) FIELD(time, timestamp) FIELD(latency, latencyUsec) FIELD(type, valueType)
    FIELD(result, nvmlReturn) FIELD(value, value))
STRUCTURE(new_limits, nvmlSetMemoryLimits_v1_t, FIELD(cgroup, nameSpace) FIELD(soft, softLimit) FIELD(hard, hardLimit))
STRUCTURE(limits, nvmlGetMemoryLimits_v1_t,
    FIELD(cgroup, nameSpace) FIELD(soft, softLimit) FIELD(hard, hardLimit) FIELD(used, currentUsed))

static_assert(godwit_nvml_memory_v2_version == nvmlMemory_v2);
static_assert(godwit_nvml_temperature_version == nvmlTemperature_v1);
static_assert(godwit_nvml_event_xid == nvmlEventTypeXidCriticalError);
static_assert(godwit_nvml_field_recovery_action == NVML_FI_DEV_GET_GPU_RECOVERY_ACTION);

template <> constexpr bool same<void, void> = true;
template <> constexpr bool same<const void, const void> = true;
template <class B> constexpr bool same<godwit_cuda_object, B> =
    __is_same(B *, CUcontext) || __is_same(B *, CUmodule) || __is_same(B *, CUfunction) || __is_same(B *, CUstream);

#define CUDA_STRUCTURE(ours, theirs, fields) \
    namespace check_##theirs { using A = godwit_cuda_##ours; using B = theirs; fields } \
    template <> constexpr bool same<godwit_cuda_##ours, theirs> = sizeof(godwit_cuda_##ours) == sizeof(theirs);

CUDA_STRUCTURE(uuid, CUuuid, )
CUDA_STRUCTURE(pair, CUcheckpointGpuPair, FIELD(old_uuid, oldUuid) FIELD(new_uuid, newUuid))
CUDA_STRUCTURE(lock_arguments, CUcheckpointLockArgs, FIELD(timeout_ms, timeoutMs))
CUDA_STRUCTURE(restore_arguments, CUcheckpointRestoreArgs, FIELD(pairs, gpuPairs) FIELD(pair_count, gpuPairsCount))
CUDA_STRUCTURE(no_arguments, CUcheckpointCheckpointArgs, )
CUDA_STRUCTURE(no_arguments, CUcheckpointUnlockArgs, )
