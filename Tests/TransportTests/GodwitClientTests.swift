import ClusterModel
import ControlAPI
import ControlMessages
import Foundation
import NIO
import SwiftProtobuf
import TLS
import Testing
import Transport

/// The client that other packages get.
@Suite(.timeLimit(.minutes(5)))
struct GodwitClientTests {
    private func withFolder(_ body: (String) async throws -> Void) async throws {
        let folder = FileManager.default.temporaryDirectory.resolvingSymlinksInPath()
            .appending(path: "godwit client \(UUID())").path
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try await body(folder)
    }

    /// Gives `body` the way to connect to a server with that handler.
    private func withAgent(
        _ handle: @escaping @Sendable (RPCCall) async throws -> Void,
        body: (() async throws -> GodwitClient) async throws -> Void
    ) async throws {
        let cluster = try TestCluster()
        try await withFolder { folder in
            try cluster.user().save(to: folder + "/me.pem")
            try await withServer(cluster, handle: handle) { _, port in
                try await body {
                    // On a busy machine a handshake can take longer than the client allows.
                    while true {
                        do {
                            return try await .connect(identityFile: folder + "/me.pem", agents: ["127.0.0.1:\(port)"])
                        } catch let error as GodwitError where error.code == .unavailable {}
                    }
                }
            }
        }
    }

    private func refusal(_ body: () async throws -> Void) async -> GodwitError? {
        do { try await body() } catch { return error as? GodwitError }
        return nil
    }

    @Test func `A text is submitted with its options`() async throws {
        try await withAgent { call in
            let request = try call.decode(WireJobSubmitRequest.self)
            #expect(request.document.content == Data("name: gull".utf8))
            #expect(request.document.workingDirectory == FileManager.default.currentDirectoryPath)
            #expect(request.allowInfeasible && request.refuseMissing && request.idempotencyKey == "k")
            let text = "id: 'a1' waits_for: 'room' admission { verdict: VERDICT_INFEASIBLE deadline_unix_seconds: 9 }"
            call.reply(try WireJobSubmitReply(textFormatString: text))
        } body: { connect in
            let job = try await connect().submit(JobDocument("name: gull"), allowInfeasible: true, idempotencyKey: "k")
            #expect(job.id == "a1" && job.waitsFor == "room")
            #expect(job.forecast.verdict == .infeasible)
            #expect(job.forecast.deadline == Date(timeIntervalSince1970: 9))
            #expect(job.forecast.node == nil && job.forecast.predictedEnd == nil)
        }
    }

    @Test func `A Slurm script is refused for a difference until that is accepted`() async throws {
        try await withAgent { call in
            if call.method == .accessShow { return call.reply(WireAccessReply()) }
            guard call.method == .jobSubmit else {
                #expect(call.method == .jobList)
                return call.reply(try WireJobListReply(textFormatString: "jobs { name: 'fit' }"))
            }
            let text = String(decoding: try call.decode(WireJobSubmitRequest.self).document.content, as: UTF8.self)
            for part in ["fit-2", "1234:99", "from-ada", "/home/ada"] { #expect(text.contains(part), "\(text)") }
            call.reply(WireJobSubmitReply.with { $0.id = "a1" })
        } body: { connect in
            let client = try await connect()
            let text = "#!/bin/sh\n#SBATCH -J fit -o fit.out\n#SBATCH --hold\necho $WORD\n"
            let script = JobDocument(text, folder: "/home/ada")
            let ada = JobSubmitter(name: "ada", uid: 1234, gid: 99, environment: ["WORD": "from-ada"])
            var options = JobConversionOptions(image: "alpine")
            let refused = await refusal { _ = try await client.submit(script, from: ada, converting: options) }
            #expect(refused?.code == .conflict && refused?.wasNotBegun == true)
            #expect(refused?.notes.filter { $0.difference == "start" }.map(\.line) == [3])
            options.accepted = ["node"]
            let misspelled = await refusal { _ = try await client.submit(script, from: ada, converting: options) }
            #expect(misspelled?.code == .invalid)
            options.accepted = ["start"]
            let job = try await client.submit(script, from: ada, converting: options)
            #expect(job.id == "a1" && job.forecast.notes == refused?.notes)
        }
    }

    @Test func `An upload resumes at the agent's offset, and only the submitter's files are read`() async throws {
        let digest = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        let uploaded = Signal<Data>()
        try await withAgent { call in
            if call.method == .fileUpload {
                #expect(try call.decode(WireFileUploadRequest.self).sha256 == digest)
                try await call.send(WireFileUploadReply.with { $0.offsetBytes = 1 })
                var rest = Data()
                for try await piece in call.incoming {
                    rest += try WireFileUploadRequest(serializedBytes: Array(piece.readableBytesView)).data
                }
                uploaded.give(rest)
                return try await call.send(WireFileUploadReply.with { $0.isComplete = true })
            }
            let attached = try call.decode(WireJobSubmitRequest.self).document.enclosures
            #expect(attached.map(\.path) == ["/home/ada/data"] && attached.map(\.sha256) == [digest])
            call.reply(WireJobSubmitReply.with { $0.id = "a1" })
        } body: { connect in
            let client = try await connect()
            let ada = JobSubmitter(name: "ada", uid: 1, gid: 1, files: ["/home/ada/data": Array("abc".utf8)])
            func job(_ path: String) -> JobDocument {
                JobDocument("name: gull\nimage: alpine\nfiles: [{from: '\(path)', to: /in}]", folder: "/home/ada")
            }
            try #require(try await client.submit(job("./data"), from: ada).id == "a1")
            #expect(try await uploaded.wait() == Data("bc".utf8))
            let refused = await refusal { _ = try await client.submit(job(#filePath), from: ada) }
            #expect(refused?.code == .invalid && refused?.message.contains("no file or folder") == true)
        }
    }

    @Test func `A file is planned with its folder`() async throws {
        try await withFolder { folder in
            try Data("name: gull".utf8).write(to: URL(filePath: folder + "/job.yaml"))
            try await withAgent { call in
                let document = try call.decode(WireJobPlanRequest.self).document
                #expect(document.workingDirectory == folder)
                #expect(document.content == Data("name: gull".utf8))
                call.reply(try WireJobPlanReply(textFormatString: "node: 'knot' admission { verdict: 77 }"))
            } body: { connect in
                let forecast = try await connect().plan(JobDocument(file: folder + "/job.yaml"))
                #expect(forecast.node == "knot" && forecast.verdict == .unknown)
            }
        }
    }

    @Test func `Jobs are listed, shown and cancelled, and what is absent is nil`() async throws {
        try await withAgent { call in
            switch call.method {
            case .jobList:
                #expect(try call.decode(WireJobListRequest.self).includeEnded)
                let text = """
                    jobs { state: 'running' condition: 'atrisk' progress: 0.5 consumed_cpu_seconds: 1.5 }
                    jobs { state: 'moulting' progress: -1 consumed_cpu_seconds: nan }
                    """
                call.reply(try WireJobListReply(textFormatString: text))
            case .jobShow:
                #expect(try call.decode(WireJobShowRequest.self).job.nameOrID == "gull")
                call.reply(try WireJobShowReply(textFormatString: "exit: 'code 3' recent_decisions { kind: 'failed' }"))
            default:
                let request = try call.decode(WireJobCancelRequest.self)
                #expect(request.job.nameOrID == "gull" && request.graceSeconds == 0.001)
                call.reply(WireJobCancelReply.with { $0.state = "cancelled" })
            }
        } body: { connect in
            let client = try await connect()
            let jobs = try await client.list(includingEnded: true)
            #expect(jobs.map(\.state) == [.running, .unknown])
            #expect(jobs.map(\.condition) == [.atRisk, nil])
            #expect(jobs.map(\.progress) == [0.5, nil])
            #expect(jobs.map(\.cpuTime) == [.milliseconds(1500), .zero])
            let details = try await client.show("gull")
            #expect(details.exit == "code 3")
            #expect(details.decisions.map(\.kind) == ["failed"])
            #expect(try await client.cancel("gull", grace: .zero) == .cancelled)
            await client.close()
            let closed = await refusal { _ = try await client.list() }
            #expect(closed?.code == .unavailable && closed?.wasNotBegun == true)
        }
    }

    @Test func `Every state of a job has its public name`() {
        for state in JobState.allCases { #expect(JobStatus.State(rawValue: state.rawValue)?.hasEnded == state.isFinal) }
    }

    @Test func `Logs come line by line before their failure, anew for each loop, and outlive their client`()
        async throws
    {
        try await withAgent { call in
            let request = try call.decode(WireJobLogsRequest.self)
            #expect(request.tailLines == 3 && request.follow)
            for text in ["lines { text: 'a' } lines { text: 'b' is_stderr: true }", "", "lines { text: 'c' }"] {
                try await call.send(WireJobLogsReply(textFormatString: text))
            }
            throw RPCFailure(.notFound, "it is gone")
        } body: { connect in
            let logs = try await connect().logs("gull", last: 3, follow: true)
            for _ in 0..<2 {
                var lines: [JobOutputLine] = []
                let end = await refusal { for try await line in logs { lines.append(line) } }
                #expect(lines.map(\.text) == ["a", "b", "c"])
                #expect(lines.map(\.isStandardError) == [false, true, false])
                #expect(end?.code == .notFound)
            }
        }
    }

    @Test func `Leaving a watch ends it at the agent`() async throws {
        let ended = Signal<Void>()
        try await withAgent { call in
            defer { ended.give(()) }
            #expect(try call.decode(WireJobWatchRequest.self).intervalMilliseconds == 100)
            try await call.send(WireJobWatchReply(textFormatString: "jobs { name: 'gull' } decisions { kind: 'a' }"))
            await untilCancelled()
        } body: { connect in
            let client = try await connect()
            let update = try await client.watch("gull", every: .seconds(-1)).first { _ in true }
            #expect(update?.status.name == "gull")
            #expect(update?.decisions.count == 1)
            try await ended.wait()
            await client.close()
        }
    }

    @Test(arguments: [true, false])
    func `A cancelled task gets a CancellationError`(isStream: Bool) async throws {
        let begun = Signal<Void>()
        try await withAgent { _ in
            begun.give(())
            await untilCancelled()
        } body: { connect in
            let client = try await connect()
            let task = Task {
                if isStream { for try await _ in client.watch("gull") {} } else { _ = try await client.list() }
            }
            try await begun.wait()
            task.cancel()
            await #expect(throws: CancellationError.self) { try await task.value }
        }
    }

    @Test func `Mistakes are public errors`() async throws {
        try await withAgent { call in
            #expect(call.method == .jobSubmit)
            let problem = DocumentProblem(
                position: SourcePosition(line: 2, column: 7),
                path: "image",
                message: "is empty"
            )
            throw RPCFailure(.invalid, "one problem", problems: [problem])
        } body: { connect in
            let client = try await connect()
            let refusals = [
                await refusal { _ = try await client.submit(JobDocument("")) },
                await refusal { for try await _ in client.watch("") {} },
                await refusal { for try await _ in client.logs("gull", last: 0) {} },
                await refusal { _ = try JobDocument(file: "/no/such/job.yaml") },
                await refusal { _ = try await GodwitClient.connect(identityFile: "/no/such.pem", agents: [":"]) },
            ]
            for refusal in refusals { #expect(refusal?.code == .invalid) }
            #expect(refusals[0]?.description == "one problem\n2:7: image: is empty")
        }
    }
}
