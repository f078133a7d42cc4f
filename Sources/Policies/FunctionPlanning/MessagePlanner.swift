package import ClusterState
package import JobModel

/// Turns the messages that one connection has taken from a queue into calls, and says which to acknowledge.
///
/// A message is acknowledged only once the committed state has its fingerprint, which the log entry of its call adds.
/// So the outcome of a proposal need not be known, and a message that is delivered again gets no second call.
package struct MessagePlanner: Sendable {
    /// A call that is to be made.
    package struct Call: Sendable, Equatable {
        /// Each message as a file, with its content.
        package var inputs: [FunctionCall.Input] = []
        /// The fingerprints that the call records.
        package var keys: [HandledObjects.Key] = []
    }

    /// The most calls for which messages are taken at once.
    private static let callLimit = 64
    /// The most bytes of Base64 in one call: those of the largest message, since calls stay in the state.
    private static let contentLimit = (QueueLocation.bodyLimit + 2) / 3 * 4

    private var held: [(message: QueueMessage, version: String)] = []

    package init() {}

    /// The number of messages that have been taken and not yet acknowledged.
    package var heldCount: Int { held.count }

    /// How many messages to take now: only so many that each gets a call at once.
    package func capacity(of function: JobRecord, in state: ClusterState) -> Int {
        guard held.isEmpty, function.mayQueueChildren, !state.isStalled(function),
            let settings = function.specification.function
        else { return 0 }
        let unfinished = state.jobs(in: .children(of: function.id)).count { $0.caller == nil }
        let freeSlots = 2 * settings.atOnce - unfinished - state.count(of: .dueCalls(of: function.id))
        return max(0, min(min(freeSlots, Self.callLimit) * settings.batchFiles, FunctionCall.inputLimit))
    }

    /// Holds messages until they have calls; one without an ID gets `uniqueID()`.
    package mutating func receive(_ messages: [QueueMessage], uniqueID: () -> String) {
        for var message in messages {
            if message.id.isEmpty { message.id = "message-\(uniqueID())" }
            held.append((message, hexDigits(stableHash(message.content), count: 16)))
        }
    }

    /// The calls for the held messages that have none, in the order of their arrival.
    package func calls(for function: JobRecord, in state: ClusterState, now: Timestamp) -> [Call] {
        let handled = state.handledObjects(of: function.id)
        let batchSize = function.specification.function?.batchFiles ?? 1
        var planned = Set<UInt64>()
        func newKey(_ id: String, _ version: String) -> HandledObjects.Key? {
            handled.newKey(ofMessage: id, version: version, at: now)
                .flatMap { planned.insert($0.fingerprint).inserted ? $0 : nil }
        }
        var calls: [Call] = []
        var byteCount = 0
        for (message, version) in held {
            guard let key = newKey(message.id, version) else { continue }
            // A sender may use one ID for different bodies. Each gets a call, and a folder of its own for the result.
            let keyOfID = newKey(message.id, "")
            let name = Self.fileName(of: message.id) + (keyOfID == nil ? "-\(version)" : "")
            // A later message may have this very name as its ID.
            let keyOfName = keyOfID ?? newKey(name, "")
            byteCount += message.content.utf8.count
            if calls.last?.inputs.count ?? batchSize >= batchSize || byteCount > Self.contentLimit {
                calls.append(Call())
                byteCount = message.content.utf8.count
            }
            var input = FunctionCall.Input(name: name, size: message.size)
            input.content = message.content
            calls[calls.count - 1].inputs.append(input)
            calls[calls.count - 1].keys += [key, keyOfName].compactMap(\.self)
        }
        return calls
    }

    /// Lets go of the messages whose calls are in `state`, and returns their receipts.
    package mutating func takeReceipts(of function: JobID, in state: ClusterState) -> [String] {
        let handled = state.handledObjects(of: function)
        var receipts: [String] = []
        held = held.filter { message, version in
            let isDurable = handled.newKey(ofMessage: message.id, version: version, at: .epoch) == nil
            if isDurable { receipts.append(message.receipt) }
            return !isDurable
        }
        return receipts
    }

    /// The ID itself if it is a plain file name, and otherwise a name with its hash.
    private static func fileName(of id: String) -> String {
        let isPlain = id.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.:@+=".contains($0)) }
        return isPlain && id.first != "." && id.utf8.count <= 200
            ? id : "message-\(hexDigits(stableHash(id), count: 16))"
    }
}
