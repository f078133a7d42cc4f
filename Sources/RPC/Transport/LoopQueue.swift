import NIO
import Synchronization

/// Passes events from tasks to a connection's event loop in batches.
///
/// A connection's state is confined to its loop, so only this queue needs a lock. The first element wakes the loop, and
/// later ones join its batch.
final class LoopQueue<Element: Sendable>: Sendable {
    private struct State {
        var elements: [Element] = []
        var isScheduled = false
    }

    let eventLoop: any EventLoop
    private let state = Mutex(State())
    private let receiver: NIOLoopBoundBox<([Element]) -> Void>

    /// `receive` is called on the loop, and must handle every element, even after the connection has closed.
    init(_ eventLoop: any EventLoop, receive: @escaping ([Element]) -> Void) {
        self.eventLoop = eventLoop
        receiver = NIOLoopBoundBox(receive, eventLoop: eventLoop)
    }

    /// Replaces the receiver; must be called on the loop.
    func redirect(_ receive: @escaping ([Element]) -> Void) { receiver.value = receive }

    /// Hands an element to the loop.
    ///
    /// Order is kept.
    func push(_ element: Element) {
        let mustWake = state.withLock { state in
            state.elements.append(element)
            defer { state.isScheduled = true }
            return !state.isScheduled
        }
        if mustWake { eventLoop.execute { self.drain() } }
    }

    private func drain() {
        let elements = state.withLock { state in
            defer { (state.elements, state.isScheduled) = ([], false) }
            return state.elements
        }
        receiver.value(elements)
    }
}
