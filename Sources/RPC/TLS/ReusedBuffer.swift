package import NIO

/// The memory of a connection's last message, kept for its next: for small ones, allocating costs more than filling.
///
/// Whoever still holds the last message keeps it unchanged; the next gets new memory then.
package struct ReusedBuffer {
    /// Bytes; what is larger is not kept, so that a connection at rest holds little.
    package static var capacityLimit: Int { 2048 }

    private var last: ByteBuffer?

    package init() {}

    /// An empty buffer with room for at least so many bytes.
    package mutating func take(capacity: Int) -> ByteBuffer {
        guard var buffer = last.take() else { return ByteBufferAllocator().buffer(capacity: capacity) }
        buffer.clear(minimumCapacity: capacity)
        return buffer
    }

    /// Keeps a buffer to which nothing more is written.
    package mutating func keep(_ buffer: ByteBuffer) {
        if buffer.storageCapacity <= Self.capacityLimit { last = buffer }
    }
}
