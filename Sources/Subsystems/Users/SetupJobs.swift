import ClusterModel
import ClusterState
import ControlMessages
import FoundationEssentials
import Methods
import NIO
import Peers
import SwiftProtobuf
import TLS
import Transport
import YAML

/// Submits an administrator's set-up job for a new user, through the same handler as any job.
struct SetupJobs: Sendable {
    let cluster: ClusterID
    let routes: [Route]

    /// Validates the job file, and throws an error that lists its problems.
    func check(_ job: LoginProvider.SetupJob) async throws {
        // Check the original text first, so that problems refer to the administrator's line numbers.
        do {
            for text in [job.text, try Self.document(job.text, name: "setup", environment: [])] {
                _ = try await callHandler(.jobPlan, .with { $0.document.content = Data(text.utf8) }, as: job.owner)
            }
        } catch let failure as RPCFailure where !failure.problems.isEmpty {
            throw RPCFailure(.invalid, "the set-up job: " + failure.problems.map(\.description).joined(separator: "; "))
        }
    }

    /// Submits the job and returns its ID.
    ///
    /// A repeated call for the same user returns the first job's ID.
    func submit(_ job: LoginProvider.SetupJob, for user: UserRecord, unixUser: UnixUser?) async throws -> JobID {
        let environment = [
            ("LOGIN_USER", user.name.rawValue), ("LOGIN_UID", unixUser.map { "\($0.uid)" } ?? ""),
            ("LOGIN_GID", unixUser.map { "\($0.gid)" } ?? ""),
            ("LOGIN_ACCOUNTS", user.membership?.accounts.map(\.rawValue).joined(separator: " ") ?? ""),
        ]
        let name = "setup-\(user.name)"
        let text = try Self.document(job.text, name: name, environment: environment)
        let request = WireJobSubmitRequest.with {
            $0.document.content = Data(text.utf8)
            $0.idempotencyKey = name
        }
        return JobID(rawValue: try await callHandler(.jobSubmit, request, as: job.owner).id)
    }

    /// Returns the job file with its `name` replaced and the given environment variables added.
    static func document(_ text: String, name: String, environment: [(String, String)]) throws -> String {
        var root: DocumentNode
        do { root = try YAMLDocument.read(Array(text.utf8)) } catch {
            throw RPCFailure(.invalid, "the set-up job cannot be read", problems: error.problems)
        }
        guard case .mapping(let pairs) = root.content, pairs.contains(where: { $0.key.text == "name" }) else {
            throw RPCFailure(.invalid, "the set-up job must be one job in Godwit's own format, with a `name`")
        }
        let place = root.position
        func pair(_ key: String, _ content: DocumentNode.Content) -> (key: DocumentKey, value: DocumentNode) {
            (DocumentKey(text: key, position: place), DocumentNode(content: content, position: place))
        }
        var variables = environment.map { pair($0, .scalar(text: $1, isQuoted: true)) }
        if case .mapping(let own) = pairs.first(where: { $0.key.text == "env" })?.value.content {
            variables += own.filter { variable in !environment.contains { $0.0 == variable.key.text } }
        }
        let added = [pair("name", .scalar(text: name, isQuoted: true)), pair("env", .mapping(variables))]
        root.content = .mapping(added + pairs.filter { !["name", "env"].contains($0.key.text) })
        return root.yamlText
    }

    private func callHandler<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        as owner: UserID
    ) async throws -> Reply {
        let held = BufferedReply()
        let number = method.descriptor.number
        let peer = PeerIdentity.user(cluster: cluster, user: owner, right: .admin)
        let request = RPCRequest(method: number, payload: ByteBuffer(message: request), peer: peer)
        do {
            try await routes.first { $0.method.number == number }?
                .handler(RPCCall(request: request, deadline: nil, sink: held)) { _ in }
        } catch {
            throw RPCFailure(refusing: error) ?? error
        }
        return try method.reply(held.bytes ?? ByteBuffer())
    }
}
