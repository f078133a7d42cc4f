package import ClusterModel
internal import LinuxSystem

/// The control daemon of NVIDIA's Multi-Process Service (MPS) for one device.
///
/// The administrator starts it.
package struct MPSDaemon: Sendable {
    /// The daemon's `CUDA_MPS_PIPE_DIRECTORY`.
    package let pipeFolder: String
    /// The daemon's `/dev/shm`, which its clients must share.
    package let sharedMemoryFolder: String

    package init(folder: String, device uuid: String) {
        pipeFolder = "\(folder)/\(uuid)/pipe"
        sharedMemoryFolder = "\(folder)/\(uuid)/shm"
    }

    /// The environment of a client that finds the pipes in `pipeFolder`.
    package static func variables(limit: ByteCount, pipeFolder: String) -> [String] {
        [
            "CUDA_MPS_PIPE_DIRECTORY=\(pipeFolder)",
            "CUDA_MPS_PINNED_DEVICE_MEM_LIMIT=0=\(max(1, limit.rawValue >> 20))M",
        ]
    }

    /// Whether the daemon is running.
    ///
    /// A client that finds no daemon would run without its limit.
    package func isRunning() async -> Bool {
        guard FileSystem.exists(pipeFolder), FileSystem.exists(sharedMemoryFolder) else { return false }
        return await send(["get_server_list"]) != nil
    }

    /// Ends the GPU work of processes that are about to be killed.
    ///
    /// Killing an MPS client that has work in progress could harm the other clients.
    package func terminate(clients: [Int32]) async {
        guard !clients.isEmpty, let list = await send(["get_server_list"]) else { return }
        for server in list.split(whereSeparator: \.isWhitespace).compactMap({ Int32($0) }).prefix(4) {
            _ = await send(clients.map { "terminate_client \(server) \($0)" })
        }
    }

    private func send(_ lines: [String]) async -> String? {
        guard let program = ProcessRunner.find("nvidia-cuda-mps-control") else { return nil }
        let command = ProgramCommand(program, [], environment: ["CUDA_MPS_PIPE_DIRECTORY=\(pipeFolder)"])
        let input = Array((lines.joined(separator: "\n") + "\n").utf8)
        let result = try? await ProcessRunner.run(command, input: input, timeout: .seconds(5))
        return result?.isSuccess == true ? result?.outputText : nil
    }
}
