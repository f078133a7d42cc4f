package import ClusterModel

/// One configuration key: its section, its help, and how it is read and written.
package struct ConfigurationField: Sendable {
    package let section: ConfigurationSection
    /// Its name within the section, as documents spell it: `controlPeriod`.
    package let key: String
    /// The kind of value, for the help: `a path`, `TCP port`, `duration`.
    package let unit: String
    /// The allowed values, or an empty string if `unit` already describes them.
    package let range: String
    /// The help text that describes the key's effect.
    package let helpText: String
    let show: @Sendable (AgentConfiguration) -> String
    let read: @Sendable (DocumentNode, String, inout AgentConfiguration, inout DocumentReader) -> Void

    /// The key with its section, as `section.key`.
    package var path: String { "\(section.rawValue).\(key)" }

    /// The environment variable that overrides the key, such as `GODWIT_QOS_CONTROL_PERIOD`.
    package var environmentVariable: String { section.variablePrefix + upperSnakeCase(key) }

    /// This key's value in a configuration, in the syntax of the file.
    package func text(in configuration: AgentConfiguration) -> String { show(configuration) }

    /// Reads a value into a configuration, or reports what is wrong with it.
    package func set(_ node: DocumentNode, in configuration: inout AgentConfiguration, reader: inout DocumentReader) {
        read(node, path, &configuration, &reader)
    }
}

/// Whether a text looks like an IP address; the system call that uses it validates it fully.
func isAddress(_ text: String) -> Bool {
    if text.contains(":") {
        let isHexadecimal = text.allSatisfy { $0.isHexDigit || $0 == ":" || $0 == "." }
        return isHexadecimal && text.count <= 45
            && text.split(separator: ":", omittingEmptySubsequences: false).count >= 3
    }
    let parts = text.split(separator: ".", omittingEmptySubsequences: false)
    return parts.count == 4 && parts.allSatisfy { UInt8($0) != nil && $0.allSatisfy(\.isNumber) }
}
