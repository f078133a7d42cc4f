import Certificates
import Files
import JobModel
import Jobs
import Secrets
import SubsystemCore

// The parts that keep a function working, or report its loss, when one node is gone.
extension ComponentFactory {
    func redundancy(_ trust: TrustService?) -> [Subsystem] {
        let subsystems: [Subsystem?] = [
            trust.map(sharedAuthority), outputCopyContext.map(Subsystem.outputCopies),
            dependencies.systemHost.map { _ in .missingVolumes(of: base.node, replica: base.replica) },
        ]
        return subsystems.compactMap(\.self)
    }

    /// Nil in an agent with simulated containers, which has no output on a disk.
    var outputCopyContext: OutputCopyContext? {
        guard let copies = dependencies.fileServices.nodeFiles?.copiedOutputs else { return nil }
        var context = OutputCopyContext(
            node: base.node,
            replica: base.replica,
            link: dependencies.link,
            copies: copies,
            logger: base.logger,
            now: base.now
        )
        context.spaceCheck = { [files = dependencies.fileServices.files] in files.spaceCheck(of: $0) }
        return context
    }

    private func sharedAuthority(_ trust: TrustService) -> Subsystem {
        let vault = SharedAuthority.Vault(
            decrypt: { [secrets] in await secrets.decryptHere($0) },
            encrypt: { [secrets, now = base.now] in
                try await secrets.encrypt($0, as: $1, of: .certificateAuthority, at: now())
            }
        )
        return .sharedAuthority(
            SharedAuthority(
                node: base.node,
                folders: base.settings.issuerFolders,
                replica: base.replica,
                tls: trust.tls,
                link: dependencies.link,
                directory: base.directory,
                vault: vault,
                logger: base.logger,
                now: base.now
            )
        )
    }
}
