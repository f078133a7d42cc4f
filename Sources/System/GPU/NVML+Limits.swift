internal import CNVML
internal import ClusterModel

// Per-cgroup limits on device memory, which need driver 615 or later. Each `cgroup` parameter is a folder in the v2
// hierarchy.
extension NVML {
    func hasMemoryLimits(_ device: godwit_nvml_device, cgroup: String) -> Bool {
        guard let call: godwit_nvml_device_limits = unsafe symbol("nvmlDeviceGetMemoryLimits_v1") else { return false }
        let code = unsafe cgroup.withCString { folder in
            var limits = unsafe godwit_nvml_limits(cgroup: folder, soft: 0, hard: 0, used: 0)
            return unsafe call(device, &limits)
        }
        return code == GODWIT_NVML_SUCCESS || code == GODWIT_NVML_NOT_FOUND
    }

    /// Sets a cgroup's device memory as both guarantee and limit, until the cgroup is removed.
    func setMemoryLimit(_ limit: ByteCount, on uuid: String, cgroup: String) throws(GPUError) {
        let name = "nvmlDeviceSetMemoryLimits_v1"
        guard let open: godwit_nvml_device_by_uuid = unsafe symbol("nvmlDeviceGetHandleByUUID"),
            let call: godwit_nvml_device_set_limits = unsafe symbol("nvmlDeviceSetMemoryLimits_v1")
        else { throw .library(path: "libnvidia-ml", reason: "it has no \(name)") }
        var device: godwit_nvml_device? = nil
        var code = unsafe open(uuid, &device)
        if code == GODWIT_NVML_SUCCESS {
            let bytes = UInt64(clamping: limit.rawValue)
            code = unsafe cgroup.withCString { folder in
                var limits = unsafe godwit_nvml_new_limits(cgroup: folder, soft: bytes, hard: bytes)
                return unsafe call(device, &limits)
            }
        }
        guard code == GODWIT_NVML_SUCCESS else { throw .call(name: name, code: code, reason: reason(code)) }
    }
}
