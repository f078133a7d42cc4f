internal import Glibc
internal import LinuxSystem
internal import YAML

/// The additions to a container's OCI specification for its devices.
///
/// They come from the node's Container Device Interface (CDI) specifications where those exist.
struct DeviceEdits {
    var nodes: [RuntimeSpecification.Device] = []
    var mounts: [RuntimeSpecification.Mount] = []
    var environment: [String] = []
    /// The hooks whose programs are trusted.
    var hooks = RuntimeSpecification.Hooks()
    /// The programs of the hooks that neither run nor are replaced by ``links``.
    private var refusedHooks: [String] = []
    var links = DriverLinks()
    /// Groups that may open the device files, for users other than root.
    var groups: Set<UInt32> = []

    /// The device nodes that must be created, because they are not bind-mounted.
    var nodesToCreate: [RuntimeSpecification.Device] {
        nodes.filter { node in !mounts.contains { $0.destination == node.path } }
    }

    /// A GPU vendor, with its CDI kind as the raw value.
    private enum Vendor: String {
        case amd = "amd.com/gpu"
        case nvidia = "nvidia.com/gpu"

        init(of device: ContainerDevice) {
            self = device.files.contains { $0.hasPrefix("/dev/dri/") } ? .amd : .nvidia
        }

        /// The command that generates the vendor's CDI specification.
        var generateCommand: String {
            switch self {
            case .amd: "amd-ctk cdi generate --output=/etc/cdi/amd.json"
            case .nvidia: "nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml"
            }
        }

        /// The command that lists the vendor's devices.
        var tool: String { self == .amd ? "rocminfo" : "nvidia-smi" }
    }

    /// The folders with CDI specifications, in increasing order of precedence (CDI specification, "Directories").
    static let standardFolders = ["/etc/cdi", "/var/run/cdi"]

    private let deviceFolder: String
    private let trustedHooks: [String]

    /// Collects the edits for these devices from the CDI specifications in `folders`, using `deviceFolder` as `/dev`.
    init(
        _ devices: [ContainerDevice],
        named names: [String] = [],
        folders: [String] = standardFolders,
        trustedHooks: [String] = [],
        usesNodeSoftware: Bool = false,
        deviceFolder: String = "/dev"
    ) throws {
        self.deviceFolder = deviceFolder
        self.trustedHooks = trustedHooks
        let vendors = Dictionary(grouping: devices) { Vendor(of: $0) }
        for (vendor, devices) in vendors.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
            if let specification = Self.specifications(of: vendor.rawValue, in: folders).first {
                try apply(specification, to: devices, of: vendor)
            } else {
                try applyDriverFiles(devices, of: vendor)
            }
        }
        if usesNodeSoftware {
            // The container already has the driver, in folders that are read-only.
            mounts.removeAll { NodeRootImage.contains($0.destination) }
            hooks = .init()
            refusedHooks = []
            links = DriverLinks()
        }
        for device in devices {
            environment += device.variables
            for (path, source) in device.folders.sorted(by: { $0.key < $1.key }) {
                let options = ["bind", "rprivate", "nosuid", "nodev", "noexec"]
                mounts.append(.init(destination: path, type: "bind", source: source, options: options))
            }
        }
        try apply(named: names, from: folders)
    }

    /// Throws if a device needs a hook that may not run.
    func requireHooks() throws {
        guard let program = refusedHooks.first else { return }
        throw ContainerError(
            .deviceMissing,
            "The node's CDI specification has the hook \(program), which would run as root on the job's files.",
            remedy: "An administrator can remove the hook from the specification. `gpus.trustedHooks` allows it "
                + "under runc, for jobs that are neither isolated nor bound to a Unix user."
        )
    }

    /// Adds CDI devices named `KIND=NAME`; the devices of one kind may be spread over several files.
    private mutating func apply(named names: [String], from folders: [String]) throws {
        var missing = Set(names)
        for kind in Set(names.map { String($0.prefix { $0 != "=" }) }).sorted() {
            for specification in Self.specifications(of: kind, in: folders) {
                let found = specification.devices.filter { missing.remove("\(kind)=\($0.name)") != nil }
                for device in found { try apply(device.containerEdits, of: nil) }
                if !found.isEmpty, let common = specification.containerEdits { try apply(common, of: nil) }
            }
        }
        guard let name = missing.min() else { return }
        throw ContainerError(
            .deviceMissing,
            "No valid CDI specification in \(folders.joined(separator: " or ")) has the device \(name).",
            remedy: "Correct `devices`, or ask an administrator to describe the device there."
        )
    }

    /// Reads the node's CDI specifications of one kind; the YAML parser also reads JSON.
    private static func specifications(of kind: String, in folders: [String]) -> [CDI] {
        var all: [CDI] = []
        for folder in folders.reversed() {
            for name in ((try? FileSystem.list(folder)) ?? []).sorted()
            where [".json", ".yaml", ".yml"].contains(where: { name.hasSuffix($0) }) {
                guard let text = try? FileSystem.readText("\(folder)/\(name)", limit: 8 << 20),
                    let document = try? YAMLDocument.read(Array(text.utf8), byteLimit: 8 << 20),
                    let found = try? CDI(document), found.kind == kind
                else { continue }
                all.append(found)
            }
        }
        return all
    }

    private mutating func apply(_ specification: CDI, to devices: [ContainerDevice], of vendor: Vendor) throws {
        for device in devices {
            guard let found = Self.edits(of: device, in: specification) else {
                let known = specification.devices.map(\.name).joined(separator: ", ")
                throw ContainerError(
                    .deviceMissing,
                    "The node's CDI specification has no device \(specification.kind)=\(device.name); it has: \(known).",
                    remedy: "Generate it again: \(vendor.generateCommand)"
                )
            }
            try apply(found, of: vendor)
        }
        if let common = specification.containerEdits { try apply(common, of: vendor) }
    }

    /// Finds a GPU by its UUID, else by its device files, and only then by its number.
    ///
    /// The numbers of a specification differ from the agent's if cards are partitioned, or hidden by a batch system.
    private static func edits(of device: ContainerDevice, in specification: CDI) -> CDI.Edits? {
        let entries = specification.devices
        if let entry = entries.first(where: { $0.name == device.uuid }) { return entry.containerEdits }
        guard let file = device.files.last else { return entries.first { $0.name == device.name }?.containerEdits }
        let matches = entries.filter { $0.name != "all" }.map(\.containerEdits).filter { edits in
            edits.deviceNodes.contains { $0.path == file }
        }
        return matches.min { $0.deviceNodes.count < $1.deviceNodes.count }
    }

    private mutating func apply(_ edits: CDI.Edits, of vendor: Vendor?) throws {
        for node in edits.deviceNodes {
            try add(node: node.path, of: node.hostPath ?? node.path, vendor)
            guard let source = node.hostPath, source != node.path else { continue }
            // Bind-mount a renamed device. In a user namespace runc cannot create device files, and would instead mount
            // the node's file that has the container's path.
            mounts.append(.init(destination: node.path, type: "bind", source: source, options: ["bind", "nosuid"]))
        }
        groups.formUnion(edits.additionalGids)
        for mount in edits.mounts {
            mounts.append(
                .init(
                    destination: mount.containerPath,
                    type: "bind",
                    source: mount.hostPath,
                    options: mount.options ?? ["ro", "nosuid", "nodev", "bind"]
                )
            )
        }
        environment += edits.env
        for hook in edits.hooks {
            let entry = RuntimeSpecification.Hook(
                path: hook.path,
                args: hook.args,
                // Without an environment, runc would pass on the job's, with its LD_PRELOAD.
                env: ["PATH=\(Tool.searchPath)"] + (hook.env ?? []),
                timeout: hook.timeout
            )
            guard trustedHooks.contains(hook.path) else {
                if !links.replace(entry) { refusedHooks.append(hook.path) }
                continue
            }
            switch hook.hookName {
            case "prestart": hooks.prestart = (hooks.prestart ?? []) + [entry]
            case "createRuntime": hooks.createRuntime = (hooks.createRuntime ?? []) + [entry]
            case "createContainer": hooks.createContainer = (hooks.createContainer ?? []) + [entry]
            case "startContainer": hooks.startContainer = (hooks.startContainer ?? []) + [entry]
            case "poststart": hooks.poststart = (hooks.poststart ?? []) + [entry]
            case "poststop": hooks.poststop = (hooks.poststop ?? []) + [entry]
            default: continue
            }
        }
    }

    /// Adds the device files and NVIDIA's essential driver libraries, for a node without a CDI specification.
    private mutating func applyDriverFiles(_ devices: [ContainerDevice], of vendor: Vendor) throws {
        for device in devices {
            guard !device.files.isEmpty else {
                throw ContainerError(
                    .deviceMissing,
                    "The device files of GPU \(device.name) are not known on this node.",
                    remedy: "Generate a CDI specification: \(vendor.generateCommand)"
                )
            }
            for file in device.files { try add(node: file, of: file, vendor) }
        }
        // These device files are shared by all GPUs of a vendor.
        let shared =
            switch vendor {
            case .amd: ["/dev/kfd"]
            case .nvidia: ["/dev/nvidiactl", "/dev/nvidia-uvm", "/dev/nvidia-uvm-tools"]
            }
        for file in shared where FileSystem.exists(pathOnNode(file)) { try add(node: file, of: file, vendor) }
        guard vendor == .nvidia else { return }
        let target = "/usr/local/nvidia/lib64"
        let libraries = ["libcuda.so.1", "libnvidia-ml.so.1", "libnvidia-ptxjitcompiler.so.1", "libnvidia-nvvm.so.4"]
        for library in libraries {
            let found = ["/usr/lib/x86_64-linux-gnu", "/usr/lib/aarch64-linux-gnu", "/usr/lib64", "/usr/lib"]
                .map { "\($0)/\(library)" }.first { FileSystem.exists($0) }
            guard let found else { continue }
            mounts.append(
                .init(
                    destination: "\(target)/\(library)",
                    type: "bind",
                    source: found,
                    options: ["ro", "nosuid", "nodev", "bind"]
                )
            )
        }
        links.exposesLibraries = true
    }

    private func pathOnNode(_ path: String) -> String {
        path.hasPrefix("/dev/") ? deviceFolder + path.dropFirst("/dev".count) : path
    }

    private mutating func add(node path: String, of hostPath: String, _ vendor: Vendor?) throws {
        if nodes.contains(where: { $0.path == path }) { return }
        var raw = stat()
        guard unsafe stat(pathOnNode(hostPath), &raw) == 0, [S_IFCHR, S_IFBLK].contains(raw.st_mode & S_IFMT) else {
            throw ContainerError(
                .deviceMissing,
                "The device file \(hostPath) does not exist on this node.",
                remedy: (vendor.map { "Check the GPU driver with \($0.tool)" } ?? "Check its driver")
                    + (vendor == .nvidia ? "; `nvidia-modprobe -u -c 0` makes missing device files." : ".")
            )
        }
        // The job needs the device's group if only that group may read and write it.
        if raw.st_gid != 0, raw.st_mode & 0o060 == 0o060, raw.st_mode & 0o006 != 0o006 { groups.insert(raw.st_gid) }
        // The kernel's encoding of device numbers (makedev(3)).
        let device = UInt64(raw.st_rdev)
        let major: UInt64 = (device >> 8) & 0xfff | (device >> 32) & ~0xfff
        let minor: UInt64 = device & 0xff | (device >> 12) & ~0xff
        nodes.append(
            .init(
                path: path,
                type: raw.st_mode & S_IFMT == S_IFCHR ? "c" : "b",
                major: Int64(major),
                minor: Int64(minor),
                fileMode: UInt32(raw.st_mode & 0o777),
                uid: raw.st_uid,
                gid: raw.st_gid
            )
        )
    }
}
