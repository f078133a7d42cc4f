import ClusterModel
import ControlMessages
import ForeignJobs
import HTTPServer
import JobClient
import MessageJSON
import NIOCore
import NIOHTTP1
import RPCMessages
import SwiftProtobuf
import Transport
import WebMessages

typealias Request = HTTPListener.Request
typealias Response = HTTPListener.Response

/// An error that is sent to the client as `application/problem+json`.
struct APIError: Error {
    var details = WireProblemDetails()
    var headers = HTTPHeaders()

    /// If `code` is nil, a generic reason code is derived from the status.
    init(_ status: HTTPResponseStatus, _ message: String, code: Reason.Code? = nil) {
        let general: Reason.Code =
            switch status {
            case .unauthorized: .unauthenticated
            case .payloadTooLarge: .bodyTooLarge
            case .requestTimeout: RPCFailure.Code.deadlineExceeded.reason.code
            default: (RPCFailure.Code.allCases.first { $0.status == status } ?? .invalid).reason.code
            }
        details.type = "about:blank"
        details.title = status.reasonPhrase
        details.status = UInt32(status.code)
        details.detail = message
        details.code = (code ?? general).rawValue
        details.reason.code = details.code
    }

    /// Converts any error thrown by a request handler.
    init(_ error: any Error) {
        switch error {
        case let error as APIError: self = error
        case let failure as RPCFailure: self.init(failure: failure)
        case SubmissionFailure.invalidDocument(_, let failure): self.init(failure: failure)
        case SubmissionFailure.usage(let message): self.init(.badRequest, message)
        case SubmissionFailure.infeasible(var failure):
            failure.message = failure.message.replacing("--allow-infeasible", with: "allowInfeasible=true")
            failure.reason.code = .infeasible
            self.init(failure: failure)
        case SubmissionFailure.differs(let kind, let accept):
            let names = accept.map(\.rawValue)
            self.init(
                .unprocessableEntity,
                "this \(kind.rawValue) file would run differently here; read the remarks, and send it again with "
                    + "accept=\(names.joined(separator: ","))",
                code: .conversionDiffers
            )
            details.accept = names
        case HTTPListener.BodyFailure.tooSlow:
            self.init(.requestTimeout, "the body arrived too slowly; send it again")
        case is HTTPListener.BodyFailure, is CancellationError:
            self.init(.badRequest, "the request was aborted")
        default: self.init(.internalServerError, "godwit-web failed: \(error)")
        }
    }

    private init(failure: RPCFailure) {
        var status = failure.problems.isEmpty ? failure.code.status : .unprocessableEntity
        if failure.reason.code == .keyUnknown { status = .unauthorized }
        self.init(status, failure.message, code: failure.reason.code)
        let wire = failure.wire
        details.reason = wire.reason
        details.problems = wire.problems
        details.notBegun = wire.notBegun
    }

    var json: String { (try? details.json) ?? "{}" }

    var response: Response {
        let status = HTTPResponseStatus(statusCode: Int(details.status))
        var response = Response(status, headers: headers, body: .whole(ByteBuffer(string: json + "\n")))
        response.headers.add(name: "content-type", value: "application/problem+json")
        if status == .unauthorized { response.headers.add(name: "www-authenticate", value: "Bearer") }
        if [.tooManyRequests, .serviceUnavailable].contains(status) {
            response.headers.add(name: "retry-after", value: "1")
        }
        return response
    }
}

extension RPCFailure.Code {
    fileprivate var status: HTTPResponseStatus {
        switch self {
        case .invalid: .badRequest
        case .notFound: .notFound
        case .conflict: .conflict
        case .forbidden: .forbidden
        case .unavailable, .cancelled: .serviceUnavailable
        case .deadlineExceeded: .gatewayTimeout
        case .exhausted: .tooManyRequests
        case .unimplemented: .notImplemented
        case .internal: .internalServerError
        }
    }
}

extension Reason.Code {
    static let unauthenticated = Self(rawValue: "unauthenticated")
    static let foreignOrigin = Self(rawValue: "foreignOrigin")
    static let foreignHost = Self(rawValue: "foreignHost")
    static let bodyTooLarge = Self(rawValue: "bodyTooLarge")
    static let conversionDiffers = Self(rawValue: "conversionDiffers")
    static let idempotencyKeyReused = Self(rawValue: "idempotencyKeyReused")
}
