import ClusterState
import Control
import JobFile
import JobModel
import LinuxSystem
import Transport
import YAML

/// Gives a job with `resources.gpus.remote` its profile.
///
/// The file is read at each admission, so an edit applies to later jobs without a restart.
struct RemoteGPURules: AdmissionCheck {
    /// The absolute paths in `gpus.remoteProfiles`.
    let paths: [String]

    /// Replaces the job's profile, which a restart or an imported checkpoint may bring, with the administrator's.
    ///
    /// A profile names a folder to mount, so no job may bring its own.
    func admit(_ job: JobSpecification, of _: UserID, in state: ClusterState) throws(RPCFailure) -> JobSpecification {
        guard job.resources.gpuOptions != GPUOptions() else { return job }
        var admitted = job
        admitted.resources.resetGPUChoice()
        admitted.resources.gpuOptions.remoteProfile = nil
        guard let wanted = job.resources.gpuFallback?.remote else { return admitted }
        func refusal(_ why: String) -> RPCFailure {
            RPCFailure(.conflict, "job '\(job.name)' has `resources.gpus.remote`, but \(why)")
        }
        guard let first = paths.first else {
            throw refusal(
                "the cluster has no profile; remove the key, or have an administrator set `gpus.remoteProfiles`"
            )
        }
        guard let path = wanted == GPUFallback.defaultProfile ? first : paths.first(where: { name(of: $0) == wanted })
        else {
            throw refusal("there is no profile '\(wanted)'; write one of \(paths.map(name).joined(separator: ", "))")
        }
        guard state.network.settings != nil else {
            throw refusal("the cluster network is off; an administrator switches it on with `godwit network enable`")
        }
        do {
            let document = try YAMLDocument.read(FileSystem.read(path, limit: 16 << 10))
            let profile = try RemoteGPUProfile(document, name: name(of: path), folder: FileSystem.parent(of: path))
            try state.access.checkImages(of: profile.server(for: job))
            admitted.resources.gpuOptions.remoteProfile = profile
        } catch {
            throw refusal("an administrator must correct the profile \(path) on the leader: \(error)")
        }
        return admitted
    }

    /// The file's name up to its first dot.
    private func name(of path: String) -> String {
        String((path.split(separator: "/").last ?? "").prefix { $0 != "." })
    }
}
