internal import LinuxSystem

/// Caches CRIU's probe of kernel features on nodes where CRIU does not cache it itself.
///
/// CRIU saves the probe in `/run/criu.kdat` only if `/run` is a tmpfs (`criu/kerndat.c`). Otherwise it probes in every
/// dump and restore, which keeps the job frozen for an extra 0.1 s. On such nodes the agent runs the probe once in
/// advance, and replaces the file from an earlier boot.
package enum CRIUKernelCache {
    private static let folder = "/run"
    /// The path of the cache file; CRIU ignores the file if a different build of CRIU wrote it.
    static let path = folder + "/criu.kdat"
    /// The largest accepted cache; it is normally about 1 KiB.
    private static let byteLimit = 64 << 10

    private static var isCachedByCRIU: Bool { (try? FileSystem.space(at: folder).isMemory) ?? true }

    /// Runs CRIU's probe in a mount namespace in which `/run` is a tmpfs, and saves the result.
    ///
    /// Does nothing if CRIU caches the result itself. A stale file is replaced or removed.
    ///
    /// - Parameter candidates: names or paths of CRIU; the first that exists is used.
    /// - Returns: why the result could not be cached, or nil on success.
    package static func renew(_ candidates: [String]) async -> String? {
        if isCachedByCRIU { return nil }
        do {
            try FileSystem.writeAtomically(try await runProbe(candidates), to: path, mode: 0o600)
            return nil
        } catch {
            bestEffort("remove CRIU's stale kernel cache") { try FileSystem.removeAll(path) }
            return "\(error)"
        }
    }

    private static func runProbe(_ candidates: [String]) async throws -> [UInt8] {
        let criu = try candidates.lazy.compactMap(Tool.find).first ?? Tool("criu").path
        let script = #"mount -t tmpfs -o size=1m,mode=0700 godwit /run && "$1" check >/dev/null 2>&1; exec cat "$2""#
        let result = try await Tool("unshare", package: "util-linux").run(
            ["--mount", "--propagation", "private", BundledPrograms.shell, "-c", script, "sh", criu, path],
            timeout: .seconds(45)
        )
        guard result.isSuccess, !result.output.isEmpty, result.output.count <= byteLimit else {
            throw ContainerError(
                .toolMissing,
                "CRIU did not cache its kernel checks: \(result.errorMessage)",
                remedy: "Run `criu check` to see why."
            )
        }
        return result.output
    }
}
