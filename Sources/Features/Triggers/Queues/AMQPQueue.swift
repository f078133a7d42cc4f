import Functions
import HTTPClient
import JobModel
import LinuxSystem
import Synchronization

/// A queue of RabbitMQ, whose blocking client runs on a thread only during an exchange.
final class AMQPQueue: QueueConnection {
    private final class Flag: Sendable {
        let isSet = Atomic(false)
    }

    /// Nil once it has failed or is closed, since it may then be in the middle of a frame.
    private let client = Mutex<AMQPClient?>(nil)
    private let cancellation = Flag()

    /// Connects and logs in.
    ///
    /// The secret's first line is `USER:PASSWORD`. It may be followed by the CAs that are trusted for the broker.
    init(
        _ location: QueueLocation,
        secret: [UInt8],
        refusing refusal: (@Sendable (String, UInt16) -> String?)?
    )
        async throws
    {
        let lines = ((try? TextDecoder.read(secret)) ?? "").split(maxSplits: 1, whereSeparator: \.isNewline)
        guard let login = lines.first, let colon = login.firstIndex(of: ":") else {
            throw ListingError("the first line of the secret in `trigger.login` must be USER:PASSWORD")
        }
        var request = HTTPRequest("GET", location.endpoint)
        request.addressCheck = refusal
        request.caText = lines.dropFirst().first { !$0.allSatisfy(\.isWhitespace) }.map(String.init)
        try await blocking { [self, request] in
            try client.withLock { [cancellation] client in
                let stream = try CurlConnection(to: request) { cancellation.isSet.load(ordering: .relaxed) }
                let password = String(login[colon...].dropFirst())
                client = try AMQPClient(stream, to: location, user: String(login[..<colon]), password: password)
            }
        }
    }

    func exchange(acknowledging receipts: [String], taking count: Int) async throws -> QueueBatch {
        try await blocking { [self] in
            try client.withLock { client in
                do {
                    guard let client else { throw ListingError("the connection to the broker has ended") }
                    return try client.exchange(acknowledging: receipts, taking: count, waiting: QueueBatch.waitLimit)
                } catch {
                    client?.close()
                    client = nil
                    throw error
                }
            }
        }
    }

    func close() async {
        await onThread { [self] in
            client.withLock { client in
                client?.close()
                client = nil
            }
        }
    }

    private func blocking<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value {
        try await withTaskCancellationHandler {
            try await tryOnThread(body)
        } onCancel: {
            cancellation.isSet.store(true, ordering: .relaxed)
        }
    }
}
