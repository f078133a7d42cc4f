internal import ClusterModel
internal import LinuxSystem

/// The input of one run of an administrator's program: its argument, environment variables and secret files.
struct ExecCall {
    let action: String
    let arguments: [String]
    /// The environment variables, without their `MACHINE_` prefix.
    var variables: [String: String]
    private var secrets: [(variable: String, file: String, text: String)] = []
    /// The name of the folder for this call's secret files.
    ///
    /// It contains the agent's PID, so that files left by a killed agent can be distinguished from files in use.
    private let secretsName = "\(Self.prefix)\(ProcessControl.id)-\(UInt64.random(in: .min ... .max))"

    private static let prefix = ".call-"

    init(_ action: String, _ machine: MachineIdentity) throws(ProviderError) {
        try machine.requireName()
        self.action = action
        arguments = [machine.name]
        variables = ["NAME": machine.name, "TOKEN": machine.token, "OWNER": machine.clusterID]
    }

    init(_ action: String, owner: String) {
        self.action = action
        arguments = []
        variables = ["OWNER": owner]
    }

    mutating func add(_ network: CloudNetwork) {
        variables["NETWORK"] = network.name
        variables["NETWORK_OWNER"] = network.owner
        variables["SUBNET"] = network.subnet
        variables["OPEN"] = network.openPorts.map(\.description).joined(separator: ",")
    }

    mutating func add(options: [String: String]) throws(ProviderError) {
        for (key, value) in options.sorted(by: { $0.key < $1.key }) {
            let variable = "OPTION_" + Self.variable(of: key)
            guard variables.updateValue(value, forKey: variable) == nil else {
                throw ProviderError(.refused, "two options of the class would be MACHINE_\(variable); rename one")
            }
        }
    }

    /// Adds the variables that describe the machine.
    mutating func add(_ launch: LaunchParameters, name: String) throws(ProviderError) {
        variables["CLASS"] = launch.className
        // Round up, because shell arithmetic supports only integers.
        variables["VCPUS"] = launch.vcpus.rounded(.up).documentText
        variables["MEMORY"] = String(launch.memory)
        variables["SEEDS"] = launch.seeds.joined(separator: ",")
        try add(options: launch.options)
        secrets = [
            ("IDENTITY_FILE", "node.pem", launch.identity),
            ("CLOUD_INIT_FILE", "user-data", CloudInit.text(name: name, launch)),
        ]
    }

    /// Writes the secrets; returns all variables as `KEY=VALUE`.
    func prepare(in folder: String) throws(ProviderError) -> [String] {
        var variables = variables
        variables["ACTION"] = action
        variables["FOLDER"] = folder
        do throws(SystemError) {
            if !secrets.isEmpty { try FileSystem.createFolder("\(folder)/\(secretsName)", mode: 0o700) }
            for (variable, file, text) in secrets {
                let path = "\(folder)/\(secretsName)/\(file)"
                try FileSystem.create(path, mode: 0o600).write(Array(text.utf8), path: path)
                variables[variable] = path
            }
        } catch {
            throw ProviderError(.refused, error.description)
        }
        return variables.map { "MACHINE_\($0.key)=\($0.value)" }.sorted()
    }

    /// Removes this call's secret files, and any left by agents that were killed during a call.
    func removeSecrets(in folder: String) {
        bestEffort("remove a provider's secret files") { try FileSystem.removeAll("\(folder)/\(secretsName)") }
        for name in (try? FileSystem.list(folder)) ?? [] where name.hasPrefix(Self.prefix) {
            guard let creatorPID = Int32(name.dropFirst(Self.prefix.count).prefix { $0 != "-" }) else { continue }
            if !FileSystem.exists("/proc/\(creatorPID)") {
                bestEffort("remove a provider's secret files") { try FileSystem.removeAll("\(folder)/\(name)") }
            }
        }
    }

    /// Converts the key of an option or setting to a variable name: `diskSize` and `disk-size` become `DISK_SIZE`.
    static func variable(of key: String) -> String {
        var name = ""
        var followsLowercase = false
        for character in key {
            if character.isUppercase && followsLowercase { name += "_" }
            name += character.isASCII && (character.isLetter || character.isNumber) ? character.uppercased() : "_"
            followsLowercase = character.isLowercase || character.isNumber
        }
        return name
    }
}
