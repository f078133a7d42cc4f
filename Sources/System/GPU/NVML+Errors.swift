internal import CNVML
internal import ResourceSamples
internal import Synchronization

// Reads the XID errors of devices, and the recovery action that the driver recommends.
extension NVML {
    /// The driver's queue of events.
    ///
    /// Its handles are opaque, so they are kept as numbers.
    struct EventSet {
        var handle = 0
        /// The index of each registered card, by its handle.
        var cards: [Int: Int] = [:]
    }

    /// Subscribes to a card's XID errors; returns false on failure.
    func registerForErrors(_ device: godwit_nvml_device, card: Int) -> Bool {
        let key = Int(bitPattern: device)
        return events.withLock { events in
            if events.cards[key] != nil { return true }
            guard let create: godwit_nvml_event_set_create = unsafe symbol("nvmlEventSetCreate"),
                let register: godwit_nvml_event_register = unsafe symbol("nvmlDeviceRegisterEvents")
            else { return false }
            var set = unsafe OpaquePointer(bitPattern: events.handle)
            if events.handle == 0, unsafe create(&set) != GODWIT_NVML_SUCCESS { return false }
            events.handle = Int(bitPattern: set)
            guard unsafe register(device, godwit_nvml_event_xid, set) == GODWIT_NVML_SUCCESS else { return false }
            events.cards[key] = card
            return true
        }
    }

    /// Returns the errors since the last call, without blocking.
    func takeErrors() -> [XIDError] {
        let events = events.withLock { $0 }
        guard let set = unsafe OpaquePointer(bitPattern: events.handle),
            let wait: godwit_nvml_event_wait = unsafe symbol("nvmlEventSetWait_v2")
        else { return [] }
        var errors: [XIDError] = []
        for _ in 0..<1024 {
            var event = unsafe godwit_nvml_event()
            guard unsafe wait(set, &event, 0) == GODWIT_NVML_SUCCESS else { break }
            guard let card = unsafe events.cards[Int(bitPattern: event.device)] else { continue }
            let (number, instance) = unsafe (event.data, event.gpu_instance)
            errors.append(XIDError(number, card: card, instance: instance == .max ? nil : instance))
        }
        return errors
    }

    func freeEvents() {
        guard let set = unsafe OpaquePointer(bitPattern: events.withLock { $0.handle }),
            let free: godwit_nvml_event_set_free = unsafe symbol("nvmlEventSetFree")
        else { return }
        _ = unsafe free(set)
    }

    func recovery(_ device: godwit_nvml_device) -> DeviceSample.Recovery? {
        guard let call: godwit_nvml_device_fields = unsafe symbol("nvmlDeviceGetFieldValues") else { return nil }
        var field = godwit_nvml_field()
        field.id = godwit_nvml_field_recovery_action
        guard unsafe call(device, 1, &field) == GODWIT_NVML_SUCCESS, field.result == GODWIT_NVML_SUCCESS else {
            return nil
        }
        return switch UInt32(truncatingIfNeeded: field.value) {
        // An IMEX failure affects only the sharing of GPU memory between nodes; the device itself works.
        case GODWIT_NVML_GPU_RECOVERY_ACTION_NONE, GODWIT_NVML_GPU_RECOVERY_ACTION_RECOVER_IMEX_DOMAIN: .nothing
        case GODWIT_NVML_GPU_RECOVERY_ACTION_GPU_RESET: .reset
        case GODWIT_NVML_GPU_RECOVERY_ACTION_DRAIN_P2P, GODWIT_NVML_GPU_RECOVERY_ACTION_DRAIN_AND_RESET: .drain
        default: .reboot
        }
    }
}
