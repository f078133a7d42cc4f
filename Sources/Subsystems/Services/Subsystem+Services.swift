package import SubsystemCore

extension Subsystem {
    /// Scales and updates services.
    package static func services(loads: ServiceLoads, reporter: ServiceReporter) -> Subsystem {
        Subsystem("services", routes: [reporter.route], services: [reporter])
    }
}
