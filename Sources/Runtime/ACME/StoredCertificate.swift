package import ClusterModel
import LinuxSystem
import TLS

/// One server's certificate, which is kept in a folder together with the key of its account.
package struct StoredCertificate: Sendable {
    private let settings: ACMESettings
    private let hosts: [String]
    private let folder: String
    private let client: any CertificateOrdering

    package init(_ settings: ACMESettings, hosts: [String], folder: String, client: any CertificateOrdering) {
        self.settings = settings
        self.hosts = hosts
        self.folder = folder
        self.client = client
    }

    /// The file with the chain and the key, which is replaced atomically.
    package var file: String { folder + "/certificate.pem" }

    /// The file's first line, by which a change of the server or the host names is noticed.
    private var heading: String { "# \(settings.server ?? "") \(hosts.joined(separator: " "))\n" }

    /// When to order; nil if there is no certificate, and in the past if it is from another server or for other hosts.
    package var renewalTime: Timestamp? {
        guard let bytes = try? FileSystem.read(file), let certificate = try? HostCertificate(pem: bytes),
            let written = FileSystem.status(file)?.modified
        else { return nil }
        guard bytes.starts(with: heading.utf8) else { return .epoch }
        return ACMESettings.renewalTime(received: written, notAfter: certificate.notAfter)
    }

    /// Orders and stores a certificate, and tries again with a backoff until that succeeds or the task is cancelled.
    package func obtain(report: (String) -> Void) async throws {
        var backoff = ACMESettings.backoff
        let names = hosts.joined(separator: " and ")
        while true {
            do {
                try FileSystem.createFolder(folder, mode: 0o700)
                let certificate = try await client.order(for: hosts, as: accountKey())
                guard certificate.notAfter > WallClock.now() else { throw OrderFailure.expiredOnArrival }
                try FileSystem.writeAtomically(heading + certificate.pem, to: file, mode: 0o600)
                return report("got a certificate for \(names), valid until \(certificate.notAfter)")
            } catch {
                try Task.checkCancellation()
                let pause = backoff.next()
                report("got no certificate for \(names), and tries again in \(pause.documentText): \(error)")
                try await Task.sleep(for: pause)
            }
        }
    }

    /// Renews the certificate whenever that is due, until the task is cancelled.
    package func keepRenewed(report: (String) -> Void) async throws {
        while true {
            // Look at least hourly, in case the wall clock is changed.
            let pause = min((renewalTime ?? .epoch) - WallClock.now(), .seconds(3600))
            if pause > .zero {
                try await Task.sleep(for: pause)
            } else {
                try await obtain(report: report)
                // The file's time is wrong if its file server has another clock; never order without a pause.
                try await Task.sleep(for: .seconds(10))
            }
        }
    }

    private func accountKey() throws -> ACMEAccountKey {
        let path = settings.accountKeyFile ?? folder + "/account.key"
        if settings.accountKeyFile == nil, !FileSystem.exists(path) {
            try FileSystem.writeAtomically(ACMEAccountKey.random().pem, to: path, mode: 0o600)
        }
        return try .read(path)
    }
}

extension OrderFailure {
    /// A new certificate has expired already, so renewing it would never end.
    package static let expiredOnArrival = OrderFailure("the new certificate has expired already; check the clock")
}
