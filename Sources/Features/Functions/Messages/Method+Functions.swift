import ControlMessages
package import Methods
import TLS

extension Method<WireFunctionApplyRequest, WireFunctionApplyReply> {
    /// Creates a function or updates its definition.
    package static let functionApply = Self(
        .functionApply,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        idempotentForm: { $0 },
        timeout: { _ in .seconds(300) }
    )

    /// A dry run of `functionApply`.
    ///
    /// It requires the submit role, because comparing the file with the function reveals if secret values match.
    package static let functionPlan = Self(
        .functionPlan,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        effect: .read,
        idempotentForm: { $0 },
        timeout: { _ in .seconds(300) }
    )
}

extension Method<WireFunctionListRequest, WireFunctionListReply> {
    /// The functions that the user owns or may call.
    package static let functionList = Self(
        .functionList,
        routing: .leaderOrLocal,
        permission: .anyRole,
        on: .ownJob,
        idempotentForm: { $0 }
    )
}

extension Method<WireFunctionShowRequest, WireFunctionReply> {
    /// The details of one function.
    package static let functionShow = Self(
        .functionShow,
        routing: .leaderOrLocal,
        permission: .anyRole,
        on: .ownJob,
        idempotentForm: { $0 }
    )
}

extension Method<WireFunctionChangeRequest, WireFunctionReply> {
    /// Pauses, resumes or removes a function, or retries or discards its failed calls.
    package static let functionChange = Self(
        .functionChange,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob
    )
}

extension Method<WireFunctionCallRequest, WireFunctionCallReply> {
    /// Calls a function with uploaded files, and may wait for the end of the call.
    package static let functionCall = Self(
        .functionCall,
        routing: .leader,
        permission: .user(.call),
        on: .ownJob,
        idempotentForm: { request in
            var request = request
            if request.idempotencyKey.isEmpty {
                request.idempotencyKey = String(UInt128.random(in: .min ... .max), radix: 16)
            }
            return request
        },
        isLongRunning: { $0.waitSeconds > 0 },
        timeout: { _ in .seconds(90) }
    )
}

extension Method<WireFunctionCallListRequest, WireFunctionCallListReply> {
    /// The newest calls of a function.
    package static let functionCallList = Self(
        .functionCallList,
        routing: .leaderOrLocal,
        permission: .anyRole,
        on: .ownJob,
        idempotentForm: { $0 }
    )
}

extension Method<WireFunctionCallShowRequest, WireFunctionCallReply> {
    /// Returns one call, optionally after waiting for it to end.
    package static let functionCallShow = Self(
        .functionCallShow,
        routing: .leaderOrLocal,
        permission: .anyRole,
        on: .ownJob,
        idempotentForm: { $0 },
        isLongRunning: { $0.waitSeconds > 0 },
        timeout: { _ in .seconds(90) }
    )
}

extension Method<WireFunctionNotifyRequest, WireFunctionNotifyReply> {
    /// Asks the leader to scan the source of a function's trigger now.
    package static let functionNotify = Self(
        .functionNotify,
        routing: .leader,
        permission: .user(.read),
        on: .ownJob,
        effect: .read,
        idempotentForm: { $0 }
    )
}
