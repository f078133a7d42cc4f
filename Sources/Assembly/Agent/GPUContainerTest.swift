import AgentConfiguration
import Containers
import GPU
import JobModel
import Jobs
import LinuxSystem
import ResourceSamples
import Waiting

/// Runs the test kernel in a container that is set up like the job of an ordinary user.
///
/// The container has only this program and its libraries, so the driver must arrive as it does for any image.
struct GPUContainerTest {
    private static let programFolder = "/trial"
    /// Parts of the C library that the driver needs, and that this program may not have loaded.
    private static let driverDependencies = ["libdl.so.2", "libm.so.6", "libpthread.so.0", "librt.so.1"]

    let configuration: AgentConfiguration
    let device: DeviceSample

    func run() async throws {
        // Its own folder and cgroup keep a running agent from adopting the container.
        let name = "godwit-gpu-trial-\(UInt32.random(in: 0 ... .max))"
        let state = configuration.folders.state
        let folder = "\(FileSystem.exists(state) ? state : "/var/tmp")/\(name)"
        try FileSystem.createFolder(folder, mode: 0o700)
        defer {
            bestEffort("remove the test folder") {
                try Mounts.unmountAll(within: folder)
                try FileSystem.removeAll(folder)
            }
        }
        var own = configuration
        own.folders.state = folder
        own.folders.runtime = folder + "/run"
        let slice = try CgroupSlice(in: CgroupHierarchy.detect(), path: "/" + name)
        let runtime = try ContainerRuntime(ContainersConfiguration.derived(from: own), slice: slice, criu: nil)
        let request = try request(named: name, root: folder + "/root")
        var failure: (any Error)?
        do {
            try slice.setUp()
            try await run(request, with: runtime)
        } catch { failure = error }
        await bestEffort("remove the test container") { try await runtime.remove(request.id) }
        await bestEffort("remove the test cgroup") { try await slice.remove() }
        if let failure { throw failure }
    }

    private func run(_ request: StartRequest, with runtime: ContainerRuntime) async throws {
        let timeout = configuration.gpus.checkpointTimeout
        _ = try await runtime.start(request)
        try await waitUntil(within: timeout, every: .milliseconds(50)) {
            (try? runtime.recordedExit(of: request.id)) != nil
        }
        guard let exit = try runtime.recordedExit(of: request.id) else {
            throw CUDAError("the container did not end within \(timeout.text)")
        }
        if exit.isSuccess { return }
        let lines: [String] = try runtime.logs(of: request.id).tail(3).lines.map(\.text)
        throw CUDAError("the kernel failed in a container: \(lines.joined(separator: " "))")
    }

    private func request(named name: String, root: String) throws -> StartRequest {
        try FileSystem.createFolder(root)
        var image = PreparedImage(key: ImageKey(rawValue: name), rootFolder: root)
        image.environment = ["LD_LIBRARY_PATH=\(Self.programFolder)"]
        var request = StartRequest(id: ContainerID(rawValue: name), image: image)
        request.user = "65534:65534"
        request.isolation = ContainerIsolation(owner: UserID(rawValue: "doctor"), diskLimit: nil)
        request.devices = [ContainerDevice(device)]
        let program = "\(Self.programFolder)/godwitd"
        request.files = [ContainerFile(.copy(of: FileSystem.linkTarget("/proc/self/exe") ?? ""), at: program)]
        request.command = [program, CUDAHelper.trialArgument, device.uuid]
        for library in try Self.libraries() {
            let file = Self.fileName(library)
            let path = "\(Self.programFolder)/\(file)"
            if file.hasPrefix("ld-") || file == "ld.so" { request.command.insert(path, at: 0) }
            request.files.append(ContainerFile(.copy(of: library), at: path))
            for alias in SharedLibrary.names(of: library) where alias != file {
                request.files.append(ContainerFile(.link(to: file), at: "\(Self.programFolder)/\(alias)"))
            }
        }
        return request
    }

    private static func fileName(_ path: String) -> String { String(path.split(separator: "/").last ?? "") }

    /// The dynamic loader and the libraries of this process, without those of the driver.
    private static func libraries() throws -> Set<String> {
        var paths: Set<String> = []
        for line in try FileSystem.readText("/proc/self/maps", limit: 16 << 20).split(separator: "\n") {
            let path = String(line.drop { $0 != "/" })
            let name = fileName(path)
            guard name.contains(".so"), !name.hasPrefix("libnvidia"), !name.hasPrefix("libcuda") else { continue }
            paths.insert(path)
            guard name.hasPrefix("libc.") || name.hasPrefix("libc-") else { continue }
            let folder = FileSystem.parent(of: path)
            paths.formUnion(driverDependencies.compactMap { try? PathDescriptor("\(folder)/\($0)").realPath })
        }
        return paths
    }
}
