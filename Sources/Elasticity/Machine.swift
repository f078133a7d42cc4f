/// A place for one machine of a class; it has its name before anybody is asked for it.
package struct Machine: Sendable {
    /// Its power state.
    package enum Power: Sendable {
        case off, suspended
        /// It was asked for and has not joined.
        case booting
        case on
        /// It is on and takes no more jobs.
        case draining
        /// It was told to stop, and is paid for until it has.
        case stopping

        /// Whether it costs money.
        package var isPaid: Bool { self != .off && self != .suspended }
    }

    /// What becomes known of a machine.
    package enum News: Sendable {
        /// Its agent is a member.
        case joined
        /// Its provider will not start it, and has made nothing.
        case refused
        /// The cluster has given it up, with its jobs.
        case lost
        /// Its provider has stopped it.
        case stopped
    }

    /// Its class's name and a number from 1.
    package let name: String
    /// The number of its class.
    package let kind: Int
    package internal(set) var power = Power.off
    /// That run on it.
    package internal(set) var jobCount = 0
    /// When its power last changed, or it was last told to stop.
    var since = 0.0
    /// When it last had a job, or joined.
    package internal(set) var lastUsed = 0.0
    /// While it boots, whether it was suspended; while it stops, whether it will be.
    var suspends = false
}
