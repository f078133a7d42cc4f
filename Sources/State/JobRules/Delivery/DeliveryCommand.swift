package import JobModel
import StateCore

/// The leader's commands for a service or function that follows a git branch.
///
/// Each is refused as stale unless `revision` is the present ``DeliveryStatus/revision``.
package enum DeliveryCommand: SubsystemCommand {
    /// Submits the build job of a commit.
    indirect case beginBuild(parent: JobID, revision: Int, commit: String, build: Submission)
    /// Records that the build has ended without a usable image.
    case failBuild(parent: JobID, revision: Int, reason: String, time: Timestamp)
    /// Gives the build's image to the function, or begins the service's update to it.
    case deliverImage(parent: JobID, revision: Int, image: DatasetVersionID, time: Timestamp)

    /// The commands' names in the replicated log, which must never change.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case beginBuild, failBuild, deliverImage
    }

    package var requiredVersion: Int { 11 }

    package var time: Timestamp? {
        switch self {
        case .beginBuild(_, _, _, let build): build.time
        case .failBuild(_, _, _, let time), .deliverImage(_, _, _, let time): time
        }
    }
}
