internal import CNVML
internal import ClusterModel
internal import Glibc
package import ResourceSamples
internal import Synchronization

/// Why GPUs could not be read.
package enum GPUError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The library is missing, or is not NVML.
    case library(path: String, reason: String)
    /// A call to the library failed.
    case call(name: String, code: Int32, reason: String)
    /// The driver did not respond within the timeout.
    case hanging(seconds: Int)
    /// `nvidia-smi` failed or printed unexpected output.
    case tool(reason: String)

    package var description: String {
        switch self {
        case .library(let path, let reason): "Cannot use \(path): \(reason)."
        case .call(let name, let code, let reason): "\(name) failed with \(code): \(reason)."
        case .hanging(let seconds):
            "The GPU driver has not answered for \(seconds) s: look for Xid messages in the kernel log (dmesg); "
                + "a reboot may be needed."
        case .tool(let reason): "Cannot read GPUs through nvidia-smi: \(reason)."
        }
    }
}

/// NVIDIA's management library, opened at run time.
///
/// Every function is looked up by name, so a function that this driver lacks yields an unknown value instead of a
/// crash. The library is thread-safe, and is closed when this object is released.
package final class NVML: Sendable {
    private let handle: LibraryHandle
    let events = Mutex(EventSet())

    /// An open library; the pointer is only ever passed to dlsym(3) and dlclose(3), which are thread-safe.
    @safe private struct LibraryHandle: @unchecked Sendable {
        let pointer: UnsafeMutableRawPointer
    }

    /// Opens the library and starts it.
    package init(path: String = "libnvidia-ml.so.1") throws(GPUError) {
        guard let pointer = unsafe dlopen(path, RTLD_NOW | RTLD_LOCAL) else {
            let reason = unsafe dlerror().map { unsafe String(cString: $0) } ?? "unknown reason"
            throw .library(path: path, reason: reason)
        }
        guard let start: godwit_nvml_init = unsafe Self.symbol("nvmlInit_v2", in: pointer) else {
            unsafe dlclose(pointer)
            throw .library(
                path: path,
                reason: "it has no nvmlInit_v2, so it is not NVIDIA's library or older than driver 319"
            )
        }
        let code = start()
        guard code == GODWIT_NVML_SUCCESS else {
            let reason = unsafe Self.text(of: code, in: pointer)
            unsafe dlclose(pointer)
            throw .call(name: "nvmlInit_v2", code: code, reason: reason)
        }
        // Assign the handle last: a throw after this would run deinit, which closes the library again.
        unsafe handle = LibraryHandle(pointer: pointer)
    }

    deinit {
        freeEvents()
        if let stop: godwit_nvml_shutdown = unsafe Self.symbol("nvmlShutdown", in: handle.pointer) { _ = stop() }
        unsafe dlclose(handle.pointer)
    }

    /// The driver's version, such as `580.95.05`; nil if it is not reported.
    package var driverVersion: String? {
        guard let call: godwit_nvml_driver_version = unsafe symbol("nvmlSystemGetDriverVersion") else { return nil }
        return unsafe Self.text(80) { buffer, length in unsafe call(buffer, length) }
    }

    /// All devices that the driver shows; a device that cannot be read has a `problem`.
    ///
    /// A card in MIG mode is listed as its MIG instances (slices). Support for memory limits is probed with the cgroup
    /// folder `limitsCgroup`.
    package func devices(limitsCgroup: String? = nil) throws(GPUError) -> [DeviceSample] {
        guard let count: godwit_nvml_device_count = unsafe symbol("nvmlDeviceGetCount_v2") else {
            throw .library(path: "libnvidia-ml", reason: "it has no nvmlDeviceGetCount_v2")
        }
        var number: UInt32 = 0
        let code = unsafe count(&number)
        guard code == GODWIT_NVML_SUCCESS else {
            throw .call(name: "nvmlDeviceGetCount_v2", code: code, reason: reason(code))
        }
        // Bound the count, so that an invalid answer cannot cause a very long loop.
        return (0..<min(number, 256)).flatMap { devices(ofCard: $0, limitsCgroup: limitsCgroup) }
    }

    private func devices(ofCard index: UInt32, limitsCgroup: String?) -> [DeviceSample] {
        var sample = DeviceSample(vendor: .nvidia, index: Int(index), uuid: "", name: "unknown NVIDIA GPU")
        guard let open: godwit_nvml_device_handle = unsafe symbol("nvmlDeviceGetHandleByIndex_v2") else {
            sample.problem = "The driver's library has no nvmlDeviceGetHandleByIndex_v2: update the driver."
            return [sample]
        }
        var opened: godwit_nvml_device? = nil
        let code = unsafe open(index, &opened)
        guard code == GODWIT_NVML_SUCCESS, let device = unsafe opened else {
            record(failure: code, in: &sample)
            return [sample]
        }
        sample.recovery = unsafe recovery(device)
        sample.reportsErrors = unsafe registerForErrors(device, card: sample.index)
        sample.temperatureCelsius = unsafe temperature(device)
        unsafe read(device, into: &sample)
        // Without root the memory of a card in MIG mode cannot be read, but that of its slices can.
        if let slices = unsafe migInstances(device, of: sample) { return slices }
        sample.minor = unsafe number("nvmlDeviceGetMinorNumber", device).value.map { Int($0) }
        sample.powerWatts = unsafe number("nvmlDeviceGetPowerUsage", device).value.map { Double($0) / 1000 }
        if let limitsCgroup { sample.hasMemoryLimits = unsafe hasMemoryLimits(device, cgroup: limitsCgroup) }
        return [sample]
    }

    /// Reads the properties that whole GPUs and MIG instances share.
    private func read(_ device: godwit_nvml_device, into sample: inout DeviceSample) {
        sample.uuid = unsafe text("nvmlDeviceGetUUID", device) ?? ""
        if let name = unsafe text("nvmlDeviceGetName", device) { sample.name = name }
        unsafe readMemory(device, into: &sample)
        unsafe readUtilization(device, into: &sample)
        sample.processes = unsafe processes(device)
    }

    /// The MIG instances of a card; nil unless it is in MIG mode.
    private func migInstances(_ device: godwit_nvml_device, of card: DeviceSample) -> [DeviceSample]? {
        var mode: UInt32 = 0
        var pending: UInt32 = 0
        guard let readMode: godwit_nvml_device_mig_mode = unsafe symbol("nvmlDeviceGetMigMode"),
            let open: godwit_nvml_device_slice = unsafe symbol("nvmlDeviceGetMigDeviceHandleByIndex"),
            unsafe readMode(device, &mode, &pending) == GODWIT_NVML_SUCCESS, mode != 0
        else { return nil }
        var slices: [DeviceSample] = []
        let slots = unsafe number("nvmlDeviceGetMaxMigDeviceCount", device).value ?? 0
        for slot in 0..<min(Int(slots), 100) {
            var opened: godwit_nvml_device? = nil
            guard unsafe open(device, UInt32(slot), &opened) == GODWIT_NVML_SUCCESS, let handle = unsafe opened else {
                continue
            }
            var slice = card
            let instance = unsafe number("nvmlDeviceGetGpuInstanceId", handle).value
            slice.slice = .init(card: card.index, cardUUID: card.uuid, slot: slot, instance: instance)
            slice.index = 100 * (card.index + 1) + slot
            slice.problem = nil
            unsafe read(handle, into: &slice)
            slices.append(slice)
        }
        guard slices.isEmpty else { return slices }
        var unpartitionedCard = card
        unpartitionedCard.problem =
            "It is in MIG mode and has no slices. Create some with `nvidia-smi mig`, or switch MIG off."
        return [unpartitionedCard]
    }

    private func record(failure code: Int32, in sample: inout DeviceSample) {
        sample.problem = problem(code)
        if code == GODWIT_NVML_GPU_IS_LOST { sample.recovery = .reboot }
        if code == GODWIT_NVML_RESET_REQUIRED { sample.recovery = .reset }
    }

    private func readMemory(_ device: godwit_nvml_device, into sample: inout DeviceSample) {
        if let call: godwit_nvml_device_memory_v2 = unsafe symbol("nvmlDeviceGetMemoryInfo_v2") {
            var memory = godwit_nvml_memory_v2()
            memory.version = godwit_nvml_memory_v2_version
            if unsafe call(device, &memory) == GODWIT_NVML_SUCCESS {
                sample.memoryTotal = Self.amount(memory.total)
                sample.memoryUsed = Self.amount(memory.used)
                return
            }
        }
        guard let call: godwit_nvml_device_memory = unsafe symbol("nvmlDeviceGetMemoryInfo") else { return }
        var memory = godwit_nvml_memory()
        let code = unsafe call(device, &memory)
        guard code == GODWIT_NVML_SUCCESS else {
            // Integrated GPUs have no dedicated memory. Any other error makes the device unusable for jobs.
            if code != GODWIT_NVML_NOT_SUPPORTED { record(failure: code, in: &sample) }
            return
        }
        sample.memoryTotal = Self.amount(memory.total)
        sample.memoryUsed = Self.amount(memory.used)
    }

    private func readUtilization(_ device: godwit_nvml_device, into sample: inout DeviceSample) {
        guard let call: godwit_nvml_device_utilization = unsafe symbol("nvmlDeviceGetUtilizationRates") else { return }
        var utilization = godwit_nvml_utilization()
        let code = unsafe call(device, &utilization)
        if code == GODWIT_NVML_SUCCESS {
            sample.utilization = Double(min(utilization.gpu, 100)) / 100
        } else if code == GODWIT_NVML_GPU_IS_LOST {
            record(failure: code, in: &sample)
        }
    }

    private func temperature(_ device: godwit_nvml_device) -> Double? {
        if let call: godwit_nvml_device_temperature_v = unsafe symbol("nvmlDeviceGetTemperatureV") {
            var value = godwit_nvml_temperature()
            value.version = godwit_nvml_temperature_version
            if unsafe call(device, &value) == GODWIT_NVML_SUCCESS { return Double(value.temperature) }
        }
        guard let call: godwit_nvml_device_temperature = unsafe symbol("nvmlDeviceGetTemperature") else { return nil }
        var celsius: UInt32 = 0
        return unsafe call(device, 0, &celsius) == GODWIT_NVML_SUCCESS ? Double(celsius) : nil
    }

    // MARK: Calls by name

    private func text(_ name: String, _ device: godwit_nvml_device) -> String? {
        guard let call: godwit_nvml_device_text = unsafe symbol(name) else { return nil }
        return unsafe Self.text(96) { buffer, length in unsafe call(device, buffer, length) }
    }

    private func number(_ name: String, _ device: godwit_nvml_device) -> (value: UInt32?, code: Int32) {
        guard let call: godwit_nvml_device_number = unsafe symbol(name) else { return (nil, GODWIT_NVML_NOT_SUPPORTED) }
        var value: UInt32 = 0
        let code = unsafe call(device, &value)
        return (code == GODWIT_NVML_SUCCESS ? value : nil, code)
    }

    private static func text(_ length: Int, _ call: (UnsafeMutablePointer<CChar>, UInt32) -> Int32) -> String? {
        unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: length + 1) { buffer in
            unsafe buffer.initialize(repeating: 0)
            guard let base = buffer.baseAddress, unsafe call(base, UInt32(length)) == GODWIT_NVML_SUCCESS else {
                return nil
            }
            let text = unsafe String(cString: base)
            return text.isEmpty ? nil : text
        }
    }

    static func amount(_ bytes: UInt64) -> ByteCount { .bytes(Int64(clamping: bytes)) }

    private func problem(_ code: Int32) -> String {
        let noPermission: Int32 = 4  // NVML_ERROR_NO_PERMISSION
        let blockedBySystem: Int32 = 17  // NVML_ERROR_OPERATING_SYSTEM
        let advice =
            switch code {
            case GODWIT_NVML_GPU_IS_LOST: "It fell off the bus: drain the node and reboot it."
            case noPermission: "Run the agent as root."
            case GODWIT_NVML_RESET_REQUIRED: "Reset it (nvidia-smi --gpu-reset) when nothing uses it."
            case blockedBySystem: "A cgroup or container hides /dev/nvidia*: give the agent access to them."
            default: "Look for Xid messages in the kernel log (dmesg)."
            }
        return "The driver cannot read this device (\(reason(code))). \(advice)"
    }

    func reason(_ code: Int32) -> String { unsafe Self.text(of: code, in: handle.pointer) }

    private static func text(of code: Int32, in library: UnsafeMutableRawPointer) -> String {
        guard let call: godwit_nvml_error_string = unsafe symbol("nvmlErrorString", in: library),
            let text = unsafe call(code)
        else { return "NVML error \(code)" }
        return unsafe String(cString: text)
    }

    func symbol<Function>(_ name: String) -> Function? { unsafe Self.symbol(name, in: handle.pointer) }

    /// Looks up a function in the library.
    ///
    /// `Function` must be its type from the C header.
    private static func symbol<Function>(_ name: String, in library: UnsafeMutableRawPointer) -> Function? {
        guard let address = unsafe dlsym(library, name) else { return nil }
        return unsafe unsafeBitCast(address, to: Function.self)
    }
}
