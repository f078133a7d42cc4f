import ControlMessages
import FoundationEssentials
import FunctionMessages
import HTTPServer
import JobClient
import Methods
import NIOCore
import NIOHTTP1
import SwiftProtobuf
import Transport
import WebMessages

extension Endpoint {
    static var functions: [Endpoint] {
        let function = "/functions/{function}"
        let actions = [
            ("pause", "Pause a function"), ("resume", "Resume a function"), ("retry", "Retry failed calls"),
            ("discard", "Discard failed calls"),
        ]
        return [
            Endpoint(.GET, "/functions", .functionList, "List functions and job templates"),
            jobFile("/functions", "Create or update functions", [Method.functionApply.descriptor]) { file, _ in
                var all = WireFunctionResults()
                try await file.submission.applyFunctions(isPlan: false, allowInfeasible: file.options.allowInfeasible) {
                    all.results.append($0)
                }
                return all
            },
            jobFile("/function-plan", "Plan functions without applying them", [Method.functionPlan.descriptor]) {
                file,
                _ in
                var all = WireFunctionResults()
                try await file.submission.applyFunctions(isPlan: true, allowInfeasible: file.options.allowInfeasible) {
                    all.results.append($0)
                }
                return all
            },
            Endpoint(.GET, function, .functionShow, "Show a function"),
            Endpoint(.DELETE, function, .functionChange, "Remove a function", fields: []) { $0.action = "remove" },
            Endpoint(.GET, function + "/calls", .functionCallList, "List a function's calls"),
            Endpoint(
                .POST,
                function + "/calls",
                "Call a function",
                calls: [Method.functionCall.descriptor],
                body: .files,
                output: .pending([WireFunctionCallReply.self]),
                handler: callFunction
            ).passingIdempotencyKey(),
            Endpoint(
                .POST,
                function + "/events",
                "Tell a function that files have arrived",
                calls: [Method.functionNotify.descriptor],
                body: .bytes,
                output: .json([WireFunctionNotifyReply.self])
            ) { (request: WireFunctionNotifyRequest, call) in
                // An event only makes the cluster scan the function's input location, so its body is discarded.
                try await call.forEachChunk(limit: 16 << 20) { _ in }
                return try .json(await call.agent.call(.functionNotify, request))
            }.acceptingBasicAuth(),
        ] + calls
            + actions.map { action, summary in
                Endpoint(.POST, function + "/" + action, .functionChange, summary, fields: ["calls"]) {
                    $0.action = action
                }
            }
    }

    private static var calls: [Endpoint] {
        let path = "/functions/{function}/calls/{call}"
        return [
            Endpoint(
                .GET,
                path,
                "Show a call",
                calls: [Method.functionCallShow.descriptor],
                fields: ["waitSeconds"],
                output: .json([WireFunctionCallReply.self])
            ) {
                (address: WireCallAddress, call) in
                let request = WireFunctionCallShowRequest.with {
                    $0.call = address.name
                    $0.waitSeconds = address.waitSeconds
                }
                return try .json(await call.agent.call(.functionCallShow, request))
            },
            Endpoint(
                .GET,
                path + "/results",
                "List a call's results",
                calls: [Method.functionResultList.descriptor],
                fields: [],
                output: .json([WireFunctionResultListReply.self])
            ) {
                (address: WireCallAddress, call) in
                let id = try await address.id(call)
                return try .json(await call.agent.call(.functionResultList, .with { $0.call = id }))
            },
            Endpoint(
                .GET,
                path + "/results/{path}",
                "Download one result",
                calls: [Method.functionResultFetch.descriptor],
                fields: [],
                output: .file(mediaType: "application/octet-stream")
            ) {
                (address: WireCallAddress, call) in
                result(address.path, of: try await address.id(call), call)
            },
            Endpoint(
                .GET,
                path + "/result",
                "Download all results",
                calls: [Method.functionResultFetch.descriptor],
                fields: [],
                output: .file(mediaType: "*/*")
            ) {
                (address: WireCallAddress, call) in
                try await results(of: address.id(call), call)
            },
        ]
    }

    private static func callFunction(_ options: WireCallOptions, _ call: APICall) async throws -> Response {
        var request = WireFunctionCallRequest()
        request.function = options.function
        request.place = options.place
        request.parameters = try assignments(options.parameter, parameter: "parameter")
        request.idempotencyKey = try call.idempotencyKey ?? ""
        request.waitSeconds = options.returnResult && options.waitSeconds == 0 ? 60 : options.waitSeconds
        // Check the permission before receiving the upload, which may be large.
        let function = try await call.agent.call(.functionShow, .with { $0.function = options.function }).function
        guard function.mayCall else {
            throw RPCFailure(.forbidden, "you may not call this function; its owner can add you to `callers`")
        }
        request.inputs = options.sample.map { name in .with { $0.sample = name } }
        let files = UploadedFiles(in: call.server.uploadSpace)
        let paths = try await receiveInputs(
            of: call,
            into: files,
            named: options.fileName.isEmpty ? "input" : options.fileName
        )
        // If the input is optional, an empty body means no input, as in 0.5.0.
        if paths.isEmpty, options.sample.isEmpty, !options.fileName.isEmpty, function.input == "required" {
            throw RPCFailure(.invalid, "the file is empty; choose a file that has content")
        }
        let submitter = SubmitterContext(user: "", userName: "", files: files)
        let reply = try await Submission(WireDocument(), by: submitter, through: call.agent).call(request, with: paths)
        var response = try Response.json(reply)
        if ["queued", "running"].contains(reply.call.state) {
            response.status = .accepted
        } else if options.returnResult {
            guard reply.call.state == "completed" else {
                throw APIError(.conflict, "call \(reply.call.name) is \(reply.call.state): \(reply.call.message)")
            }
            response = try await results(of: reply.call.id, call)
        }
        let location = "\(call.server.settings.basePath)api/v1/functions/\(reply.call.function)/calls/\(reply.call.id)"
        response.headers.add(name: "location", value: location)
        return response
    }

    /// Stores the request's input files in `files`, and returns their paths.
    private static func receiveInputs(
        of call: APICall,
        into files: UploadedFiles,
        named name: String
    ) async throws -> [String] {
        let limit = call.server.settings.uploadLimitBytes
        var paths: [String] = []
        func begin(_ name: String) throws {
            try files.beginFile(name)
            paths.append("/" + name)
        }
        if var form = try MultipartParser(call.request.headers) {
            try await form.read(call, limit: limit) { event in
                switch event {
                case .part("file", let fileName): try begin(fileName ?? name)
                case .part: throw APIError(.badRequest, "a form has only parts 'file'; parameters go into the query")
                case .data(let bytes): try files.append(bytes)
                }
            }
        } else {
            try await call.forEachChunk(limit: limit) { chunk in
                if paths.isEmpty { try begin(name) }
                try files.append(Array(chunk.readableBytesView))
            }
        }
        return paths
    }

    /// Downloads one result file, always as `application/octet-stream` so that a browser cannot execute it.
    private static func result(_ path: String, of name: String, _ call: APICall) -> Response {
        .download(named: String(path.split(separator: "/").last ?? ""), type: "application/octet-stream") { write in
            try await call.agent.forEach(
                .functionResultFetch,
                .with {
                    $0.call = name
                    $0.path = path
                }
            ) {
                try await write(ByteBuffer(bytes: $0.data))
            }
        }
    }

    /// Downloads a call's results: a single file as it is, or several as a ZIP archive.
    private static func results(of name: String, _ call: APICall) async throws -> Response {
        let paths = try await call.agent.call(.functionResultList, .with { $0.call = name }).files.map(\.path)
        if paths.count == 1 { return result(paths[0], of: name, call) }
        let run = try await call.agent.call(.functionCallShow, .with { $0.call = name }).call
        return .download(named: run.archiveName, type: "application/zip") { write in
            var zip = ZipWriter()
            for path in paths {
                try await write(zip.begin(path, .file, mode: 0o644))
                try await call.agent.forEach(
                    .functionResultFetch,
                    .with {
                        $0.call = name
                        $0.path = path
                    }
                ) {
                    try await write(zip.append(Array($0.data)))
                }
            }
            try await write(zip.finish())
        }
    }
}

extension WireFunctionCall {
    /// A name such as `scan.png-classify-17.zip`, which differs also for calls whose inputs have the same name.
    var archiveName: String {
        let input: String = inputs.first.map { "\($0.prefix(100))-" } ?? ""
        let words: [Substring] = name.split(whereSeparator: { $0 == "[" || $0 == "]" })
        return input + words.joined(separator: "-") + ".zip"
    }
}

extension WireCallAddress {
    /// The call's name in the form that agents accept.
    ///
    /// A value of fewer than ten digits is a call number, and becomes `FUNCTION[NUMBER]`. A call ID is longer.
    fileprivate var name: String { call.count < 10 && UInt32(call) != nil ? "\(function)[\(call)]" : call }

    fileprivate func id(_ request: APICall) async throws -> String {
        name == call ? call : try await request.agent.call(.functionCallShow, .with { $0.call = name }).call.id
    }
}
