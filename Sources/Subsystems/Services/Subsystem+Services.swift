package import SubsystemCore

extension Subsystem {
    /// Scales and updates services.
    package static func services(loads: ServiceLoads) -> Subsystem {
        Subsystem("services")
    }
}
