package import ClusterFile
import ClusterModel
import Digests
import Providers

// Golden images. Each is taken of a machine that has installed the package and has never joined, because a node's disk
// holds its keys and users' data.
extension ManagedSite {
    /// Removes what would make the machines of an image alike, or would let anybody log in to them.
    package static let cleaningScript = """
        set -e
        for path in /etc/godwit/node.pem /etc/godwit/ca /var/lib/godwit/sealing.key; do
            if [ -e "$path" ]; then
                echo "the base image has been a node, since it has $path; name a stock image" >&2
                exit 1
            fi
        done
        cloud-init clean --logs
        rm -f /etc/ssh/ssh_host_* /root/.ssh/authorized_keys /home/*/.ssh/authorized_keys \(CloudInit.rootLoginFile)
        rm -f /var/lib/systemd/credential.secret /var/lib/dbus/machine-id
        : >/etc/machine-id
        sync
        """

    /// How the names of a site's images begin; an image's builder has the same name.
    static func imagePrefix(of site: SiteID) -> String { "golden-\(digits(of: site.rawValue, count: 6))-" }

    /// Makes the golden images that the classes lack, and removes the machines that built them.
    package func makeImages(install: @Sendable (Host) async throws(SetupFailure) -> Void) async throws(SetupFailure) {
        var wanted: [String: [String: String]] = [:]
        for machineClass in site.classes.reversed() {
            if let name = try imageName(for: machineClass) { wanted[name] = machineClass.options }
        }
        for (name, options) in wanted.sorted(by: { $0.key < $1.key }) {
            do {
                try await makeImage(name, options: options, install: install)
            } catch {
                // The first failure is the one to report. The next run, or `destroy`, removes what this leaves.
                try? await removeBuilders()
                throw error
            }
        }
        try await removeBuilders()
    }

    /// The class's provider options, with the site's network and either its golden image or the package's URL.
    package func options(for machineClass: ClusterFile.MachineClass) async throws(SetupFailure) -> [String: String] {
        var options = try await placing(machineClass.options)
        if let name = try imageName(for: machineClass) {
            guard let image = try await image(name), image.isReady else {
                throw SetupFailure("class \(machineClass.name) has no golden image yet; run `godwit cluster create`")
            }
            options["image"] = image.id
        } else if case .url(let url, let digest) = file.package {
            options[CloudInit.packageOption] = url
            options[CloudInit.digestOption] = digest
        }
        return options
    }

    /// The name of the image for a class's base image and the package; nil if it boots the base image.
    private func imageName(for machineClass: ClusterFile.MachineClass) throws(SetupFailure) -> String? {
        guard cloud.makesGoldenImage, let package = file.package else { return nil }
        let digest: String
        switch package {
        case .url(_, let sha256): digest = sha256
        case .file(let path):
            do { digest = try RunningDigest.of(file: path) } catch { throw SetupFailure("the package: \(error)") }
        }
        // An OpenStack snapshot does not fit a flavor with a smaller disk than that of its server.
        let parts = [machineClass.options["image"] ?? "", machineClass.options["flavor"] ?? "", digest.lowercased()]
        return Self.imagePrefix(of: site.name) + Self.digits(of: parts.joined(separator: "\n"), count: 12)
    }

    private func image(_ name: String) async throws(SetupFailure) -> CloudResource? {
        try await ownResources().first { $0.kind == .image && $0.name == name }
    }

    private func makeImage(
        _ name: String,
        options: [String: String],
        install: @Sendable (Host) async throws(SetupFailure) -> Void
    ) async throws(SetupFailure) {
        let existing = try await image(name)
        guard existing?.isReady != true else { return }
        var builder = try await machines(of: owner).first { $0.identity.name == name }?.identity
        if existing == nil || builder == nil {
            // A builder that an earlier run has left may be half cleaned, and then admits nobody.
            try await removeBuilders()
            if let existing { try await remove([existing]) }
            // A small disk fits every class, and a spot machine cannot be shut down.
            let plain = options.filter { !["disk", "spot", "spotPrice", "hibernate"].contains($0.key) }
            let (identity, machine) = try await start(name, options: plain, behind: try await entrance())
            if let host = machine.host {
                try await install(host)
                _ = try await attempt { try await shell(Self.cleaningScript, host, .zero) }
            }
            try await suspend(identity)
            builder = identity
        }
        guard let builder else { return }
        var lastSeen: ContinuousClock.Instant?
        try await wait(for: "image \(name)", within: limits.image) { () -> Void? in
            let found = try await image(name)
            guard found?.isReady != true else { return () }
            // The call reports an image that has failed. It is not repeated for one that is not listed yet, which
            // could then be made twice.
            if found == nil, let lastSeen {
                // OpenStack deletes an image that has failed.
                guard ContinuousClock.now > lastSeen + limits.request else { return nil }
                throw SetupFailure("the cloud has dropped image \(name); check its quota, and run the command again")
            }
            try await provider.createImage(name, from: builder)
            lastSeen = .now
            return nil
        }
    }

    private func removeBuilders() async throws(SetupFailure) {
        let prefix = Self.imagePrefix(of: site.name)
        _ = try await ownResources()
        try await destroyMachines(of: owner) { $0.hasPrefix(prefix) }
        try await remove(try await ownResources().filter { $0.kind == .address && $0.name.hasPrefix(prefix) })
    }
}
