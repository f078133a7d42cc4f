import ACME
import ArgumentParser
import ClusterModel
import LinuxSystem
import Transport

/// The options with which the server gets its own certificate.
struct ACMEOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Get and renew the certificate from this ACME directory, and accept its terms of service.",
            valueName: "url"
        )
    )
    var acme: String?

    @Option(help: ArgumentHelp("The contact of the account at that CA.", valueName: "address"))
    var acmeEmail: String?

    @Option(help: ArgumentHelp("One of lego's DNS providers. Default: HTTP challenges on port 80.", valueName: "name"))
    var acmeDns: String?

    @Option(help: ArgumentHelp("The key of an account that exists already.", valueName: "file"))
    var acmeAccountKey: String?

    @Option(
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp("An option for lego; may be repeated.", valueName: "option")
    )
    var acmeOption: [String] = []

    /// Refuses options that are incomplete, or with which no certificate can cover the server's host names.
    func validate(url: String?, workspaceDomain: String?) throws {
        guard let acme else {
            if acmeEmail == nil, acmeDns == nil, acmeAccountKey == nil, acmeOption.isEmpty { return }
            throw ValidationError("Name the CA's directory with --acme")
        }
        guard ACMESettings.isServer(acme) else { throw ValidationError("--acme takes an https URL") }
        guard acmeEmail.map(NotifyRules.isAddress) == true else {
            throw ValidationError("--acme needs a mail address in --acme-email")
        }
        guard url?.hasPrefix("https://") == true, Self.host(of: url) != nil else {
            throw ValidationError("--acme needs an https --url with a DNS name")
        }
        if workspaceDomain != nil, acmeDns == nil {
            throw ValidationError("A certificate for all names below --workspace-domain needs --acme-dns")
        }
    }

    /// The server's certificate, which may not be ordered yet; nil without `--acme`.
    func certificate(url: String?, workspaceDomain: String?, listenHost: Substring) throws -> StoredCertificate? {
        guard let acme, let host = Self.host(of: url) else { return nil }
        guard let state = ProcessRunner.environmentVariable("STATE_DIRECTORY"), state.hasPrefix("/") else {
            throw RPCFailure(
                .invalid,
                "--acme needs a folder for the certificate; set $STATE_DIRECTORY to its full path"
            )
        }
        var settings = ACMESettings()
        settings.server = acme
        settings.email = acmeEmail
        settings.dnsProvider = acmeDns
        settings.accountKeyFile = acmeAccountKey
        settings.options = acmeOption
        let folder = state + "/acme"
        let lego = Lego(settings, folder: folder + "/lego", challengeAddress: "\(listenHost):80")
        guard lego.isInstalled else { throw RPCFailure(.invalid, "--acme needs the program lego: \(Lego.remedy)") }
        let hosts = [host] + (workspaceDomain.map { ["*.\($0)"] } ?? [])
        return StoredCertificate(settings, hosts: hosts, folder: folder, client: lego)
    }

    private static func host(of url: String?) -> String? {
        guard let host = url.flatMap({ URLParts(http: $0) })?.authority.prefix(while: { $0 != ":" }).lowercased(),
            host.split(separator: ".", omittingEmptySubsequences: false).allSatisfy({ isDNSLabel(String($0)) })
        else { return nil }
        return host
    }
}
