/// The error of a warm call whose service has answered with a failure.
package struct ServiceCallFailure: Error, CustomStringConvertible {
    package let description: String
    /// What the service tells the caller; may be empty.
    package let messageForCaller: String

    init(_ description: String, messageForCaller: String) {
        self.description = description
        self.messageForCaller = messageForCaller
    }
}
