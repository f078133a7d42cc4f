// A stand-in for NVIDIA's management library. It answers from the files in $GODWIT_GPU_STAND_IN, which stand_in.py writes.
//
//   devices         a line "UUID PARENT MEBIBYTES NAME" each; PARENT is -1, or the line of a MIG slice's card
//   events          a line "LINE XID INSTANCE" for each error
//   hang            while it exists, the driver does not answer
//   limits          if it exists, the driver has limits per cgroup, and appends "UUID CGROUP BYTES"
//   UUID/PID        "BYTES PERCENT" of a process, while that lives; a third word makes it a client of MPS
//   UUID/lost       the device has fallen off the bus
//   UUID/recovery   the recovery action
#include <dirent.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "CNVML.h"

#ifndef FOLDER
#define FOLDER getenv("GODWIT_GPU_STAND_IN")
#endif

enum { MOST = 64, INVALID_ARGUMENT = 2, TIMEOUT = 10, OPERATING_SYSTEM = 17 };

struct device { char uuid[96], name[96]; int parent; unsigned long mebibytes; };
struct process { unsigned pid, percent; unsigned long bytes; int is_mps; };
struct godwit_nvml_event_set_record { long position; char is_registered[MOST]; };

// A handle is a line of `devices`, from 1.
static int line_of(godwit_nvml_device device) { return (int)(intptr_t)device - 1; }
static godwit_nvml_device handle_of(int line) { return (godwit_nvml_device)(intptr_t)(line + 1); }

static const char *path(const char *folder, const char *name) {
    static _Thread_local char text[4096];
    snprintf(text, sizeof text, "%s/%s/%s", FOLDER, folder, name);
    return text;
}

static int exists(const char *folder, const char *name) { return access(path(folder, name), F_OK) == 0; }

// A line that does not exist has no UUID.
static struct device read_device(int line) {
    struct device device = {0};
    FILE *file = fopen(path(".", "devices"), "re");
    for (int at = 0; file && at <= line; at++)
        if (fscanf(file, "%95s %d %lu %95[^\n]", device.uuid, &device.parent, &device.mebibytes, device.name) != 4)
            device.uuid[0] = 0;
    if (file) fclose(file);
    return device;
}

// The line of a card (parent -1) or of a slice; -1 if there is none.
static int child(int parent, unsigned index) {
    for (int line = 0; read_device(line).uuid[0]; line++)
        if (read_device(line).parent == parent && index-- == 0) return line;
    return -1;
}

static int is_mig(godwit_nvml_device device) {
    return read_device(line_of(device)).parent >= 0 || child(line_of(device), 0) >= 0;
}

static int read_processes(godwit_nvml_device handle, struct process list[MOST]) {
    struct device device = read_device(line_of(handle));
    DIR *folder = opendir(path(device.uuid, "."));
    int count = 0;
    for (struct dirent *entry; folder && count < MOST && (entry = readdir(folder));) {
        struct process process = {.pid = atoi(entry->d_name)};
        if (!process.pid || (kill(process.pid, 0) != 0 && errno == ESRCH)) continue;
        FILE *file = fopen(path(device.uuid, entry->d_name), "re");
        if (!file) continue;
        char mark;
        int words = fscanf(file, "%lu %u %c", &process.bytes, &process.percent, &mark);
        fclose(file);
        process.is_mps = words == 3;
        if (words >= 2) list[count++] = process;
    }
    if (folder) closedir(folder);
    return count;
}

int nvmlInit_v2(void) { return 0; }
int nvmlShutdown(void) { return 0; }
const char *nvmlErrorString(int code) { return code == GODWIT_NVML_GPU_IS_LOST ? "GPU is lost" : "Unknown Error"; }

int nvmlSystemGetDriverVersion(char *text, unsigned length) {
    snprintf(text, length, "%s", exists(".", "limits") ? "615.00" : "580.95.05");
    return 0;
}

int nvmlDeviceGetCount_v2(unsigned *count) {
    while (exists(".", "hang")) usleep(50000);
    for (*count = 0; child(-1, *count) >= 0;) ++*count;
    return 0;
}

static int open_line(int line, godwit_nvml_device *device) {
    if (line < 0) return GODWIT_NVML_NOT_FOUND;
    *device = handle_of(line);
    return exists(read_device(line).uuid, "lost") ? GODWIT_NVML_GPU_IS_LOST : 0;
}

int nvmlDeviceGetHandleByIndex_v2(unsigned index, godwit_nvml_device *device) { return open_line(child(-1, index), device); }

int nvmlDeviceGetMigDeviceHandleByIndex(godwit_nvml_device card, unsigned index, godwit_nvml_device *slice) {
    return open_line(child(line_of(card), index), slice);
}

int nvmlDeviceGetHandleByUUID(const char *uuid, godwit_nvml_device *device) {
    for (int line = 0; read_device(line).uuid[0]; line++)
        if (strcmp(read_device(line).uuid, uuid) == 0) return open_line(line, device);
    return GODWIT_NVML_NOT_FOUND;
}

int nvmlDeviceGetMigMode(godwit_nvml_device device, unsigned *current, unsigned *pending) {
    *current = *pending = is_mig(device);
    return 0;
}

int nvmlDeviceGetMaxMigDeviceCount(godwit_nvml_device device, unsigned *count) {
    *count = is_mig(device) ? 7 : 0;
    return 0;
}

int nvmlDeviceGetGpuInstanceId(godwit_nvml_device device, unsigned *id) {
    *id = line_of(device);
    return 0;
}

int nvmlDeviceGetMinorNumber(godwit_nvml_device device, unsigned *minor) { return nvmlDeviceGetGpuInstanceId(device, minor); }

int nvmlDeviceGetName(godwit_nvml_device device, char *text, unsigned length) {
    snprintf(text, length, "%s", read_device(line_of(device)).name);
    return 0;
}

int nvmlDeviceGetUUID(godwit_nvml_device device, char *text, unsigned length) {
    snprintf(text, length, "%s", read_device(line_of(device)).uuid);
    return 0;
}

int nvmlDeviceGetMemoryInfo_v2(godwit_nvml_device device, struct godwit_nvml_memory_v2 *memory) {
    struct process list[MOST];
    if (memory->version != godwit_nvml_memory_v2_version) return INVALID_ARGUMENT;
    memory->total = read_device(line_of(device)).mebibytes << 20;
    memory->used = memory->reserved = 0;
    for (int left = read_processes(device, list); left--;) memory->used += list[left].bytes;
    memory->free = memory->total - memory->used;
    return 0;
}

int nvmlDeviceGetUtilizationRates(godwit_nvml_device device, struct godwit_nvml_utilization *rates) {
    struct process list[MOST];
    if (is_mig(device)) return GODWIT_NVML_NOT_SUPPORTED;
    rates->gpu = rates->memory = 0;
    for (int left = read_processes(device, list); left--;) rates->gpu += list[left].percent;
    return 0;
}

static int list_processes(godwit_nvml_device device, int is_mps, unsigned *count, struct godwit_nvml_process *found) {
    struct process list[MOST];
    unsigned capacity = *count;
    *count = 0;
    for (int left = read_processes(device, list); left--;)
        if (list[left].is_mps == is_mps && ++*count <= capacity)
            *found++ = (struct godwit_nvml_process){list[left].pid, list[left].bytes, UINT32_MAX, UINT32_MAX};
    return *count > capacity ? GODWIT_NVML_INSUFFICIENT_SIZE : 0;
}

int nvmlDeviceGetComputeRunningProcesses_v3(godwit_nvml_device device, unsigned *count, struct godwit_nvml_process *found) {
    return list_processes(device, 0, count, found);
}

int nvmlDeviceGetMPSComputeRunningProcesses_v3(godwit_nvml_device device, unsigned *count, struct godwit_nvml_process *found) {
    return list_processes(device, 1, count, found);
}

// Leaves out idle processes and the clients of MPS.
int nvmlDeviceGetProcessUtilization(
    godwit_nvml_device device, struct godwit_nvml_process_utilization *found, unsigned *count, uint64_t since
) {
    struct process list[MOST];
    if (is_mig(device)) return GODWIT_NVML_NOT_SUPPORTED;
    unsigned capacity = *count;
    *count = 0;
    for (int left = read_processes(device, list); left--;)
        if (list[left].percent && !list[left].is_mps && ++*count <= capacity)
            *found++ = (struct godwit_nvml_process_utilization){list[left].pid, since + 1, list[left].percent, 0, 0, 0};
    return *count > capacity ? GODWIT_NVML_INSUFFICIENT_SIZE : *count ? 0 : GODWIT_NVML_NOT_FOUND;
}

int nvmlDeviceGetFieldValues(godwit_nvml_device device, int count, struct godwit_nvml_field *field) {
    if (count != 1 || field->id != godwit_nvml_field_recovery_action) return INVALID_ARGUMENT;
    FILE *file = fopen(path(read_device(line_of(device)).uuid, "recovery"), "re");
    field->result = 0;
    field->value = file ? fgetc(file) - '0' : 0;
    if (file) fclose(file);
    return 0;
}

static int check_limits(godwit_nvml_device device, const char *cgroup) {
    char file[4096];
    if (!exists(".", "limits") || is_mig(device)) return GODWIT_NVML_NOT_SUPPORTED;
    snprintf(file, sizeof file, "%s/cgroup.controllers", cgroup);
    return access(file, F_OK) == 0 ? 0 : OPERATING_SYSTEM;
}

int nvmlDeviceGetMemoryLimits_v1(godwit_nvml_device device, struct godwit_nvml_limits *limits) {
    int code = check_limits(device, limits->cgroup);
    return code ? code : GODWIT_NVML_NOT_FOUND;
}

int nvmlDeviceSetMemoryLimits_v1(godwit_nvml_device handle, struct godwit_nvml_new_limits *limits) {
    struct device device = read_device(line_of(handle));
    int code = check_limits(handle, limits->cgroup);
    if (code) return code;
    if (limits->soft > limits->hard || limits->hard > device.mebibytes << 20) return INVALID_ARGUMENT;
    FILE *file = fopen(path(".", "limits"), "ae");
    if (!file) return OPERATING_SYSTEM;
    fprintf(file, "%s %s %lu\n", device.uuid, limits->cgroup, limits->hard);
    return fclose(file);
}

int nvmlEventSetWait_v2(godwit_nvml_event_set set, struct godwit_nvml_event *event, unsigned milliseconds) {
    FILE *file = fopen(path(".", "events"), "re");
    if (!file) return TIMEOUT;
    fseek(file, set->position, SEEK_SET);
    int code = TIMEOUT, line, xid, instance;
    while (code && fscanf(file, "%d %d %d", &line, &xid, &instance) == 3) {
        set->position = ftell(file);
        *event = (struct godwit_nvml_event){handle_of(line), godwit_nvml_event_xid, xid, instance, UINT32_MAX};
        if (set->is_registered[line]) code = 0;
    }
    fclose(file);
    return code;
}

// Skips the events that came before.
int nvmlEventSetCreate(godwit_nvml_event_set *set) {
    *set = calloc(1, sizeof **set);
    nvmlEventSetWait_v2(*set, &(struct godwit_nvml_event){0}, 0);
    return 0;
}

int nvmlEventSetFree(godwit_nvml_event_set set) {
    free(set);
    return 0;
}

int nvmlDeviceRegisterEvents(godwit_nvml_device device, uint64_t types, godwit_nvml_event_set set) {
    if (read_device(line_of(device)).parent >= 0) return INVALID_ARGUMENT;
    set->is_registered[line_of(device)] = (types & godwit_nvml_event_xid) != 0;
    return 0;
}
