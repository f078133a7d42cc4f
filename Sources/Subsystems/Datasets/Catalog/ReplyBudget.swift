import SwiftProtobuf

/// Keeps a list of messages within the size of one RPC frame.
struct ReplyBudget {
    var byteCount: Int

    /// Subtracts the size of a message, and returns whether any of the budget is left.
    @discardableResult
    mutating func take(_ message: some Message) -> Bool {
        let bytes: [UInt8]? = try? message.serializedBytes()
        byteCount -= bytes?.count ?? 0
        return byteCount > 0
    }
}
