package import NIO

/// Reuses the buffer of a connection's last message, because allocating a small buffer costs more than filling it.
///
/// If the last message is still referenced, copy-on-write gives the next one new memory.
package struct ReusedBuffer {
    /// Larger buffers are not kept, so that an idle connection holds little memory.
    package static var capacityLimit: Int { 2048 }

    private var last: ByteBuffer?

    package init() {}

    /// Returns an empty buffer with at least this capacity.
    package mutating func take(capacity: Int) -> ByteBuffer {
        guard var buffer = last.take() else { return ByteBufferAllocator().buffer(capacity: capacity) }
        buffer.clear(minimumCapacity: capacity)
        return buffer
    }

    /// Stores a finished buffer for reuse.
    package mutating func keep(_ buffer: ByteBuffer) {
        if buffer.storageCapacity <= Self.capacityLimit { last = buffer }
    }
}
