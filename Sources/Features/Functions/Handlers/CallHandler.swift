import ClusterState
import Control
import ControlMessages
import Files
import FunctionMessages
import JobModel
import Methods
import Peers
import Replication
import SwiftProtobuf
import TLS
import Transport

/// Makes direct calls of functions, and shows calls to their callers and owners.
struct CallHandler: Sendable {
    private static let waitLimit = 60.0
    /// The size limit of a list of calls, which leaves space in the RPC frame for the reply's other fields.
    private static let listLimitBytes = 900 << 10

    let replica: Replica
    let secrets: JobSecrets
    let lookup: JobLookup
    let files: FileService
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [Route(.functionCall, create), Route(.functionCallList, list), Route(.functionCallShow, show)]
    }

    // MARK: Calling

    func create(_ request: WireFunctionCallRequest, _ call: RPCCall) async throws -> WireFunctionCallReply {
        guard request.idempotencyKey.utf8.count <= 64 else {
            throw RPCFailure(.invalid, "an idempotency key has at most 64 characters")
        }
        let function = try await replica.state.function(request.function, for: call)
        guard call.mayCall(function, in: await replica.state) else {
            throw RPCFailure(.forbidden, "you may not call this function; its owner can add you to `callers`")
        }
        var generator = SystemRandomNumberGenerator()
        let id = JobID.random(using: &generator)
        let given = request.idempotencyKey.isEmpty ? id.rawValue : request.idempotencyKey
        let key = JobTable.callKey(given, of: call.user, in: function.id)
        if let known = try await replica.job(submittedBy: function.submitter, withKey: key) {
            try await requireSameRequest(request, of: known, function)
            return try await reply(about: known, after: request.waitSeconds, to: call)
        }
        try Self.check(request, against: function.specification)
        let place = CallPlace(rawValue: request.place)
        if let place, await !replica.state.offers(place, to: function.shareAccount) {
            throw RPCFailure(
                .conflict,
                "the cluster does not send this function's calls to \(place.title); choose no place"
            )
        }
        if let first = place ?? function.specification.function?.runOn?.first, first != .cluster,
            await replica.state.restrictsCalls(
                of: function.specification,
                for: function.submitter,
                at: now()
            )
        {
            throw RPCFailure(.conflict, "this function's image may not leave its sites; run the call in the cluster")
        }
        let inputs = try await inputs(request.inputs, of: function, by: call.user)
        var details = FunctionCall(inputs: inputs, caller: call.user)
        details.place = place
        let specification = try await secrets.decrypted(function)
            .call(details, parameters: request.parameters)
        let submission = Submission(
            id: id,
            specification: specification,
            submitter: function.submitter,
            time: now(),
            idempotencyKey: key
        )
        let sealed = try await secrets.encrypted(submission)
        _ = try await replica.commit(.function(.callFunction(function: function.id, call: sealed)))
        guard let record = try await replica.job(submittedBy: function.submitter, withKey: key) else {
            throw RPCFailure(.unavailable, "the call was not recorded; try again")
        }
        return try await reply(about: record, after: request.waitSeconds, to: call)
    }

    /// Refuses a request that reuses an idempotency key with different files or parameters.
    private func requireSameRequest(
        _ request: WireFunctionCallRequest,
        of known: JobRecord,
        _ function: JobRecord
    ) async throws {
        let digests = request.inputs.map { function.specification.sample($0.sample)?.digest ?? $0.sha256 }
        let values =
            known.hasRedactedEnvironment ? [] : try await secrets.decrypted(known).parameterValues
        let isSame = values.allSatisfy { request.parameters[$0.name] ?? $0.value == $0.value }
        guard !isSame || known.specification.files.call?.inputs.map(\.digest) != digests else { return }
        throw RPCFailure(
            .conflict,
            "this idempotency key was used for call \(known.specification.name) with other files or parameters; use a "
                + "new key for a new call"
        )
    }

    private static func check(_ request: WireFunctionCallRequest, against function: JobSpecification) throws {
        let settings = function.function ?? FunctionSettings()
        func failure(_ message: String) -> RPCFailure { RPCFailure(.invalid, "function '\(function.name)' \(message)") }
        let count = request.inputs.count
        let fileLimit = settings.input == .none ? 0 : settings.batchFiles
        guard count > 0 || settings.input != .required else { throw failure("needs a file") }
        guard count <= fileLimit else {
            throw failure(
                "takes \(fileLimit == 0 ? "no file" : fileLimit == 1 ? "one file" : "at most \(fileLimit) files") in a call"
            )
        }
        let places = (settings.runOn ?? [.cluster]).map(\.rawValue)
        guard request.place.isEmpty || places.contains(request.place) else {
            throw failure("does not run on \(quoted(request.place)); choose \(places.joined(separator: " or "))")
        }
        let names = settings.parameters.map(\.name)
        if let unknown = request.parameters.keys.filter({ !names.contains($0) }).min() {
            let known = names.isEmpty ? "none" : names.joined(separator: ", ")
            throw failure("has no parameter \(quoted(unknown)); it has \(known)")
        }
        for parameter in settings.parameters {
            guard let value = request.parameters[parameter.name] ?? parameter.defaultValue else {
                throw failure("needs a value for the parameter \(parameter.name)")
            }
            if let expected = parameter.expectation(unmetBy: value) {
                throw failure("needs \(expected) for the parameter \(parameter.name)")
            }
        }
    }

    private func inputs(
        _ given: [WireFunctionCallRequest.Input],
        of function: JobRecord,
        by caller: UserID
    ) async throws -> [FunctionCall.Input] {
        var inputs = [FunctionCall.Input]()
        var names = Set<String>()
        for (position, input) in given.enumerated() {
            let sample = function.specification.sample(input.sample)
            guard sample != nil || input.sample.isEmpty else {
                let samples = function.specification.files.samples.map(\.target).joined(separator: ", ")
                throw RPCFailure(
                    .invalid,
                    "the function has no such sample; it has \(samples.isEmpty ? "none" : samples)"
                )
            }
            let name = sample?.target ?? input.name
            let digest = sample?.digest ?? input.sha256
            // The error omits the file name, which may be sensitive, such as a patient's name.
            guard FunctionCall.Input.isValidName(name), !name.utf8.contains(UInt8(ascii: "/")),
                names.insert(name).inserted,
                JobFiles.isDigest(digest)
            else {
                throw RPCFailure(
                    .invalid,
                    "input \(position + 1) needs a SHA-256, and a file name of its own without a folder, of at most 255 bytes"
                )
            }
            // Nodes fetch a job's files from its submitter's uploads, so share the file with the function's owner.
            let size = try await files.shareUpload(
                digest,
                of: sample == nil ? caller : function.submitter,
                with: function.submitter
            )
            guard size != nil || sample != nil else {
                throw RPCFailure(
                    .conflict,
                    "the leader does not have input \(position + 1); upload it, and call again",
                    reason: Reason(.uploadMissing)
                )
            }
            inputs.append(FunctionCall.Input(name: name, size: size ?? .zero, digest: digest))
        }
        return inputs
    }

    // MARK: Reading

    func show(_ request: WireFunctionCallShowRequest, _ call: RPCCall) async throws -> WireFunctionCallReply {
        var id = JobID(rawValue: request.call)
        if let (name, index) = splitIndex(request.call) {
            id = try await replica.state.function(name, for: call).id.child(index)
        }
        guard let record = try await replica.job(id), Self.isVisible(record, to: call, await replica.visibility) else {
            throw RPCFailure(
                .notFound,
                "there is no call \(quoted(request.call)); `godwit function show NAME` lists the calls of a function"
            )
        }
        return try await reply(about: record, after: request.waitSeconds, to: call)
    }

    func list(_ request: WireFunctionCallListRequest, _ call: RPCCall) async throws -> WireFunctionCallListReply {
        let state = await replica.state
        let id = try state.function(request.function, for: call).id
        let allCalls =
            request.onlyFailed
            ? state.callsForRetry(of: id)
            : Array(state.jobs(in: .children(of: id))) + state.jobs(in: .endedCalls(of: id))
        let viewer = await replica.visibility
        let visibleCalls = allCalls.filter { Self.isVisible($0, to: call, viewer) }
        var reply = WireFunctionCallListReply()
        var byteCount = 0
        var decrypts = true
        reply.total = UInt32(visibleCalls.count)
        let newest = visibleCalls.indices.sorted { visibleCalls[$0].index ?? 0 > visibleCalls[$1].index ?? 0 }
        for position in newest.prefix(request.limit == 0 ? 100 : min(Int(request.limit), 1000)) {
            var opened: JobSpecification?
            // Stop decrypting after a failure: without a leader, every attempt would time out.
            do { if decrypts { opened = try await decryptedSpecification(visibleCalls[position], for: call) } } catch {
                decrypts = false
            }
            let wire = visibleCalls[position].wireCall(for: call, decrypted: opened)
            // A call's other fields take about 300 bytes.
            byteCount +=
                300 + (wire.inputs + [wire.message, wire.failureMessage, wire.output]).map(\.utf8.count).reduce(0, +)
            for (name, value) in wire.parameters { byteCount += name.utf8.count + value.utf8.count + 10 }
            guard byteCount < Self.listLimitBytes else { break }
            reply.calls.append(wire)
        }
        return reply
    }

    private static func isVisible(_ record: JobRecord, to call: RPCCall, _ viewer: Visibility) -> Bool {
        if call.isParty(to: record) { return true }
        return record.call != nil && call.peer.node == nil && call.peer.right != .call && viewer.includes(record)
    }

    /// Decrypts the call's specification, which holds its file names.
    ///
    /// Returns nil if the user may not see the file names, or if the call is archived.
    private func decryptedSpecification(_ record: JobRecord, for call: RPCCall) async throws -> JobSpecification? {
        guard record.caller == call.user || JobSecrets.showsSecrets(of: record, to: call.peer),
            !record.hasRedactedFields
        else { return nil }
        return try await secrets.decrypted(record)
    }

    /// Describes the function call, after waiting up to `seconds` for it to end.
    private func reply(
        about record: JobRecord,
        after seconds: Double,
        to call: RPCCall
    ) async throws -> WireFunctionCallReply {
        if seconds > 0, !record.state.isFinal {
            await withTaskGroup { group in
                group.addTask(name: "call.wait") {
                    _ = try? await lookup.wait(for: record.id) { $0.state.isFinal }
                }
                group.addTask(name: "call.timeout") {
                    try? await Task.sleep(for: .seconds(min(seconds, Self.waitLimit)))
                }
                await group.next()
                group.cancelAll()
            }
        }
        let newest = try await replica.job(record.id) ?? record
        let wire = newest.wireCall(for: call, decrypted: try? await decryptedSpecification(newest, for: call))
        return .with { $0.call = wire }
    }
}

extension JobSpecification {
    fileprivate func sample(_ name: String) -> InputFile? { files.samples.first { $0.target == name } }
}
